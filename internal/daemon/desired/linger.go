package desired

import (
	"math"
	"net/netip"
	"reflect"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/relay"
)

// Lingering is what a host does for the TCP connections of virtual addresses that have changed their master.
type Lingering struct {
	// Relays lists the addresses of this node whose previous master still has connections.
	Relays []relay.Relay
	// Hidden lists the addresses that this node has handed over, and at which its connections may finish.
	Hidden []relay.Hidden
	// Gone lists the addresses that another node has, and at which no connection of this node can continue.
	Gone []netip.Addr
}

// HasRules reports whether any address is relayed or hidden.
func (l Lingering) HasRules() bool { return len(l.Relays) > 0 || len(l.Hidden) > 0 }

// Equal reports whether two states are equal.
func (l Lingering) Equal(other Lingering) bool {
	return slices.Equal(l.Gone, other.Gone) &&
		reflect.DeepEqual(l.Relays, other.Relays) &&
		reflect.DeepEqual(l.Hidden, other.Hidden)
}

// ServicePorts returns the ports at which IPVS serves an address.
func ServicePorts(c *config.Config, address netip.Addr) (ports relay.Ports) {
	for i := range c.Services {
		s := &c.Services[i]
		add := func(from, to uint16) {
			protocol := uint8(protocolOf(*s))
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
