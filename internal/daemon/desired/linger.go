package desired

import (
	"maps"
	"math"
	"net/netip"
	"reflect"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Lingering is what this host has to do about open TCP connections after VIPs have moved to a new master. Package
// linger computes it.
type Lingering struct {
	// Relays lists the VIPs that this node holds, but whose previous master still has connections to finish.
	Relays []relay.Relay
	// Hidden lists the VIPs that this node has handed over, but on which it lets its own connections finish.
	Hidden []relay.Hidden
	// Leaving lists the VIPs that this node still holds, but is handing over and expects to hide; see relay.Hidden.
	Leaving []relay.Hidden
	// Stuck lists those of the Hidden VIPs whose server accepts no new clients, so that it may hang.
	Stuck []netip.Addr
	// Programs names the processes that the trackers of the Stuck VIPs look for.
	Programs []string
	// Services holds the IPVS services on the Hidden VIPs that stay in the kernel in the meantime.
	Services map[ipvsctl.ServiceKey]KeptService
	// Gone lists the VIPs that another node holds, and on which none of this node's connections can continue.
	Gone []netip.Addr
	// Lost lists the VIPs that another node holds after a fault. They may come back, so only the connections that their
	// server has already closed are reset.
	Lost []netip.Addr
}

// KeptService describes an IPVS service that stays in the kernel after a handover, so that its connections can finish.
type KeptService struct {
	// Address is the service's VIP.
	Address netip.Addr
	// SNAT is true if the service uses source NAT.
	SNAT bool
}

// HasRules reports whether any VIP is relayed, hidden or leaving, which requires nftables rules.
func (l Lingering) HasRules() bool { return len(l.Relays)+len(l.Hidden)+len(l.Leaving) > 0 }

// Equal reports whether two states are equal.
func (l Lingering) Equal(other Lingering) bool {
	return slices.Equal(l.Gone, other.Gone) &&
		slices.Equal(l.Stuck, other.Stuck) &&
		slices.Equal(l.Programs, other.Programs) &&
		slices.Equal(l.Lost, other.Lost) &&
		maps.Equal(l.Services, other.Services) &&
		reflect.DeepEqual(l.Relays, other.Relays) &&
		reflect.DeepEqual(l.Leaving, other.Leaving) &&
		reflect.DeepEqual(l.Hidden, other.Hidden)
}

// ServicePorts returns the protocols and ports on which the given services accept connections to a VIP.
func ServicePorts(services []config.Service, address netip.Addr) (ports relay.Ports) {
	for i := range services {
		s := &services[i]
		add := func(from, to uint16) {
			protocol := uint8(ProtocolOf(s))
			ports = append(ports, relay.PortRange{Protocol: protocol, From: from, To: to})
		}
		for _, r := range s.Marked {
			outside := address.Less(r.From) || r.To.Less(address)
			if !outside {
				add(r.FromPort, r.ToPort)
			}
		}
		for _, listen := range s.Listen {
			if s.FWMark != 0 || listen.Addr() != address {
				continue
			}
			if listen.Port() == 0 { // all ports
				add(1, math.MaxUint16)
			} else {
				add(listen.Port(), listen.Port())
			}
		}
	}
	return ports
}

// ReplySources returns the addresses and ports from which the real servers of a listener reply.
func ReplySources(s *config.Service, listen netip.AddrPort) (sources []relay.Server) {
	listened := ServicePorts([]config.Service{s.At(listen)}, listen.Addr())
	for _, server := range s.At(listen).Servers() {
		for _, ports := range listened {
			if server.Port != 0 {
				ports.From = server.Port
				ports.To = server.Port
			}
			sources = append(sources, relay.Server{Address: server.Address, Ports: ports})
		}
	}
	return sources
}

// serves reports whether a service's connections pass through this node, because it either holds the router's VIPs or
// is letting the service's connections finish after a handover.
func (in *Inputs) serves(router string, key ipvsctl.ServiceKey) bool {
	_, lingers := in.Lingering[key]
	return lingers || in.Roles[router].Holds()
}
