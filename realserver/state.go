package realserver

import (
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Loopback is the interface that holds the VIPs of DR services on a real server. The VIPs of TUN services are on
// tunnel devices.
const Loopback = "lo"

// Owns reports whether real servers use this interface for their VIPs. If the host is also a node, its director process
// ignores such interfaces.
func Owns(ifname string) bool {
	return ifname == Loopback || slices.Contains(netif.TunnelDevices(), ifname)
}

// State is what a host needs to be a real server. Every item lists the services that
// need it. The slices are sorted and have no duplicates.
type State struct {
	// Own holds the addresses of this host that services list as real servers, or did list.
	Own []HostAddress `json:"own"`
	// Unlisted is true if no service lists this host, which is only set up until its connections finish.
	Unlisted bool `json:"unlisted,omitempty"`
	// Endpoints are the local addresses of the TCP connections of the services.
	Endpoints []netip.AddrPort `json:"endpoints"`
	// Sysctls lists the kernel settings. They are set before any VIP is added.
	Sysctls []Sysctl `json:"sysctls"`
	// Tunnels are the tunnel devices that must be up.
	Tunnels []TunnelState `json:"tunnels"`
	// Ports lists the UDP ports that must receive GUE.
	Ports []Port `json:"ports"`
	// Addresses are the VIPs: on Loopback for DR, on a tunnel device for TUN.
	Addresses []Address `json:"addresses"`
	// Redirects lists the rules that take the place of VIPs, for services that set Service.Redirect.
	Redirects []Redirect `json:"redirects"`
	// Clamps lists the rules that make clients send segments that fit into the tunnels.
	Clamps []Clamp `json:"clamps"`
	// Silences lists the rules that keep the IPv4 VIPs out of ARP. They are set before any VIP is added. A host that is
	// also a node has none, because the master must answer ARP.
	Silences []Silence `json:"silences"`
	// Directs is true if this host is also one of the load balancer's nodes, and so may hold the VIPs on its other
	// interfaces.
	Directs bool `json:"directs"`
	// Replies are the routes that replies must take. They are verified, never set.
	Replies []Reply `json:"replies"`
}

// Sysctl is one kernel setting.
type Sysctl struct {
	netif.Sysctl
	// Also is a second acceptable value, or empty. If the sysctl already has this value, it is left unchanged.
	Also     string   `json:"also,omitempty"`
	Services []string `json:"services"`
}

// TunnelState is a tunnel device that decapsulates packets.
type TunnelState struct {
	Name string `json:"name"`
	// MTU is the largest packet, in bytes, that still fits after encapsulation. Zero
	// means unknown.
	MTU      int      `json:"mtu,omitempty"`
	Services []string `json:"services"`
}

// Port is a UDP port that receives GUE, on all addresses of one family.
type Port struct {
	At       netip.AddrPort `json:"at"`
	Services []string       `json:"services"`
}

// Address is a VIP on this host, with a full-length prefix.
type Address struct {
	netif.Address
	Services []string `json:"services"`
}

// Redirect is a rule that sends the packets for a VIP to a local port.
type Redirect struct {
	netif.Redirect
	Services []string `json:"services"`
}

// Clamp is a rule that lowers the TCP MSS for a VIP, so that clients send segments that fit into the tunnel.
type Clamp struct {
	netif.Clamp
	Services []string `json:"services"`
}

// Silence is a rule that drops outgoing ARP packets whose sender is a VIP, so that neighbors don't learn this host's
// MAC address for it.
type Silence struct {
	netif.Silence
	Services []string `json:"services"`
}

// Reply is the route that the replies of NAT services must take.
type Reply struct {
	// From is the real server's address.
	From netip.Addr `json:"from"`
	// Via are the addresses of the directors. One of them must be the next hop.
	Via      []netip.Addr `json:"via"`
	Services []string     `json:"services"`
}

// Services returns the names of the services that the host serves, sorted.
func (s State) Services() []string {
	var all []string
	for _, item := range s.Sysctls {
		all = append(all, item.Services...)
	}
	for _, item := range s.Addresses {
		all = append(all, item.Services...)
	}
	for _, item := range s.Redirects {
		all = append(all, item.Services...)
	}
	for _, item := range s.Replies {
		all = append(all, item.Services...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Connections counts the connections whose local address is in s.Endpoints.
func (s State) Connections(all []netif.Connection) int {
	atEndpoint := func(c netif.Connection) bool { return slices.Contains(s.Endpoints, c.Local) }
	return len(slicesx.Filter(all, atEndpoint))
}
