package realserver

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// ErrNoService means that no service lists an address of the host. Desired returns it wrapped.
var ErrNoService = errors.New("no service lists an address of this host")

// Host is what Desired needs to know about this machine.
type Host struct {
	Addresses []HostAddress
	// MTU maps each interface name to its MTU, in bytes.
	MTU map[string]int
	// Sessions holds the local addresses of open connections to VIPs that an earlier config gave this host.
	// ReadHost leaves it empty, and Runner.Desired fills it in.
	Sessions []netip.AddrPort
}

// HostAddress is an address and its interface.
type HostAddress struct {
	Interface string     `json:"interface"`
	Address   netip.Addr `json:"address"`
}

// String lists the addresses that a service could name.
func (h Host) String() string {
	var all []string
	for _, a := range h.Addresses {
		if !a.Address.IsLoopback() && !a.Address.IsLinkLocalUnicast() {
			all = append(all, a.Address.String()+" on "+a.Interface)
		}
	}
	if len(all) == 0 {
		return "no address but loopback and link-local ones"
	}
	return strings.Join(all, ", ")
}

// ReadHost reads the addresses and MTUs of this host.
func ReadHost() (Host, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return Host{}, fmt.Errorf("listing interfaces: %w", err)
	}
	addresses, err := nldump.Addresses(nldump.AllInterfaces)
	if err != nil {
		return Host{}, fmt.Errorf("listing addresses: %w", err)
	}
	host := Host{MTU: map[string]int{}}
	names := make(map[int]string, len(interfaces))
	for _, ifi := range interfaces {
		host.MTU[ifi.Name] = ifi.MTU
		names[ifi.Index] = ifi.Name
	}
	for _, a := range addresses {
		if name, known := names[a.Index]; known {
			address := a.Prefix.Addr().Unmap()
			host.Addresses = append(host.Addresses, HostAddress{Interface: name, Address: address})
		}
	}
	return host, nil
}

// Cluster is what Desired needs to know about the load balancer.
type Cluster struct {
	Services []Service
	// VIPs are the load balancer's VIPs. The replies of NAT services must leave through one of them.
	VIPs []netip.Addr
	// Directs is true if this host is also one of the load balancer's nodes.
	Directs bool
}

// Service is one listener of a service, with the real servers and the sorry server of that listener.
type Service struct {
	Name     string
	Protocol string // "tcp", "udp" or "sctp"
	Forward  string // "dr", "tun", "nat" or "snat"
	Listen   netip.AddrPort
	// VIPs are further VIPs, for a firewall-mark service.
	VIPs []netip.Addr
	Real []netip.AddrPort // port zero means the port of Listen
	// Redirect applies only to DR. If it is true, the real servers do not get the VIP. Instead, they redirect packets
	// for that address to a local port.
	Redirect bool
	Tunnel   Tunnel // with forward "tun"
}

// Tunnel is how a director encapsulates packets.
type Tunnel struct {
	Type     string // "ipip", "gue" or "gre"
	Port     uint16 // only for GUE
	Checksum string // "none", "full" or "remote"
}
