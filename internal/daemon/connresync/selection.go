package connresync

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/connsync"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Selection has the services whose entries are copied. It is immutable.
type Selection struct {
	byKey  map[ipvsctl.ServiceKey]listener
	marked []listener // those with a firewall mark, which the kernel's list does not show
}

// listener is a service at one of its addresses.
type listener struct {
	connsync.Service
	key      ipvsctl.ServiceKey
	protocol ipvsctl.Protocol
	ranges   []config.Range
	engine   bool // its templates have data of a persistence engine, which the kernel's list does not show
}

// Select returns the services whose connections pass through this node. The other nodes know better what has become of
// all other entries.
func Select(v nodeview.View, lingering desired.Lingering) Selection {
	selection := Selection{byKey: make(map[ipvsctl.ServiceKey]listener)}
	for listen, s := range config.Listeners(v.Config.Services) {
		key := desired.ServiceKey(*s, listen)
		_, lingers := lingering.Services[key]
		if !lingers && !v.Roles[s.Router(listen)].Holds() {
			continue
		}
		l := listener{
			Service:  connsync.Service{Forward: forwarding.IPVS(s.Forward), FWMark: s.FWMark, Persistence: s.Persistence},
			key:      key,
			protocol: desired.ProtocolOf(s),
			ranges:   s.RangesAt(listen),
			engine:   s.Attributes.PersistenceEngine != "",
		}
		selection.byKey[key] = l
		if s.FWMark != 0 {
			selection.marked = append(selection.marked, l)
		}
	}
	return selection
}

// Empty reports whether there is nothing to copy.
func (s Selection) Empty() bool { return len(s.byKey) == 0 }

// Any implements connsync.Copy.Select for all entries of the services.
func (s Selection) Any(c ipvsctl.Connection) (connsync.Service, bool) {
	l, found := s.copied(c)
	return l.Service, found
}

// copied returns the service of an entry, and whether the entry is copied.
func (s Selection) copied(c ipvsctl.Connection) (listener, bool) {
	l, found := s.find(c)
	incomplete := c.Template() && l.engine
	local := c.Dest.Addr().IsLoopback()
	return l, found && !incomplete && !local
}

// find returns the service of an entry, in the order in which the kernel looks for it.
func (s Selection) find(c ipvsctl.Connection) (listener, bool) {
	address, port := c.Virtual.Addr(), c.Virtual.Port()
	if templateByMark := c.Protocol == 0 && address.IsValid(); templateByMark {
		mark := binary.BigEndian.Uint32(address.AsSlice())
		l, found := s.byKey[ipvsctl.ServiceKey{FWMark: mark, Family: ipvsctl.FamilyOf(address)}]
		return l, found && port == 0 // the kernel invalidates a template by changing its ports
	}
	for _, l := range s.marked {
		if l.protocol == c.Protocol && l.covers(c.Virtual) {
			return l, true
		}
	}
	if l, found := s.byKey[ipvsctl.ServiceKey{Protocol: c.Protocol, Address: address, Port: port}]; found {
		return l, true
	}
	l, found := s.byKey[ipvsctl.ServiceKey{Protocol: c.Protocol, Address: address}] // for all ports
	return l, found
}

func (l listener) covers(at netip.AddrPort) bool {
	return slices.ContainsFunc(l.ranges, func(r config.Range) bool {
		outside := at.Addr().Less(r.From) || r.To.Less(at.Addr())
		return !outside && r.FromPort <= at.Port() && at.Port() <= r.ToPort
	})
}
