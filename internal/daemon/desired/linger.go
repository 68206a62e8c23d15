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

// Lingering is what a host does for the TCP connections of virtual addresses that have changed their master.
type Lingering struct {
	// Relays lists the addresses of this node whose previous master still has connections.
	Relays []relay.Relay
	// Hidden lists the addresses that this node has handed over, and at which its connections may finish.
	Hidden []relay.Hidden
	// Services has the IPVS services at hidden addresses that stay in the kernel.
	Services map[ipvsctl.ServiceKey]KeptService
	// Gone lists the addresses that another node has, and at which no connection of this node can continue.
	Gone []netip.Addr
}

// KeptService is a listener of an IPVS service that lingers.
type KeptService struct {
	Address netip.Addr
	SNAT    bool
}

// HasRules reports whether any address is relayed or hidden.
func (l Lingering) HasRules() bool { return len(l.Relays) > 0 || len(l.Hidden) > 0 }

// Equal reports whether two states are equal.
func (l Lingering) Equal(other Lingering) bool {
	return slices.Equal(l.Gone, other.Gone) &&
		maps.Equal(l.Services, other.Services) &&
		reflect.DeepEqual(l.Relays, other.Relays) &&
		reflect.DeepEqual(l.Hidden, other.Hidden)
}

// ServicePorts returns the ports at which some services serve an address.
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

// serves reports whether the connections of a service pass through this node.
func (in *Inputs) serves(router string, key ipvsctl.ServiceKey) bool {
	_, lingers := in.Lingering[key]
	return lingers || in.Roles[router].Holds()
}
