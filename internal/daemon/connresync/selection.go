package connresync

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/linux/connsync"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Selection is the set of IPVS services whose connections are included when this node sends its connection table. It's
// immutable.
type Selection struct {
	byKey map[ipvsctl.ServiceKey]listener
	// marked lists the firewall-mark services. The kernel's connection list doesn't show marks, so their connections
	// are matched by address and port.
	marked  []listener
	revived connsync.Revived // may be nil
}

// listener is a configured service on one of its listen addresses.
type listener struct {
	connsync.Service
	key      ipvsctl.ServiceKey
	protocol ipvsctl.Protocol
	ranges   []config.Range
	// engine is true if the service uses a persistence engine. Its persistence templates then contain data that the
	// kernel's connection list doesn't show, so they can't be copied.
	engine bool
	// masterSince is when this node became the VIP's master, and so began to get all of its packets. It's zero if the
	// service only lingers here, or if its VIP is anycast.
	masterSince time.Time
}

// Select returns the services whose traffic passes through this node, because it holds their VIP or lingers on it.
// Other services are left out, since the other nodes have more current information about their connections.
func Select(v nodeview.View, lingering desired.Lingering) Selection {
	selection := Selection{byKey: make(map[ipvsctl.ServiceKey]listener)}
	for listen, s := range config.Listeners(v.Config.Services) {
		key := desired.ServiceKey(*s, listen)
		_, lingers := lingering.Services[key]
		role := v.Roles[s.Router(listen)]
		if !lingers && !role.Holds() {
			continue
		}
		l := listener{
			Service:  connsync.Service{Forward: s.Forward.IPVS(), FWMark: s.FWMark, Persistence: s.Persistence},
			key:      key,
			protocol: desired.ProtocolOf(s),
			ranges:   s.RangesAt(listen),
			engine:   s.Attributes.PersistenceEngine != "",

			masterSince: role.MasterSince,
		}
		selection.byKey[key] = l
		if s.FWMark != 0 {
			selection.marked = append(selection.marked, l)
		}
	}
	return selection
}

// Empty reports whether no service is selected, so that there are no connections to copy.
func (s Selection) Empty() bool { return len(s.byKey) == 0 }

// Correcting returns a Selection that sends the revived entries of this node's VIPs as closed.
func (s Selection) Correcting(revived connsync.Revived) Selection {
	s.revived = revived
	return s
}

// Revived implements connsync.Copy.Select for the correction that ends a watch; see Schedule.Watching. It only picks
// the entries that need correcting, so it can't revive any itself.
func (s Selection) Revived(c ipvsctl.Connection) (connsync.Service, bool) {
	l, found := s.copied(c)
	return l.Service, found && l.Closed
}

// Any implements connsync.Copy.Select for a copy to the other nodes. It picks the selected services' connections,
// whether they started on this node or were learned.
func (s Selection) Any(c ipvsctl.Connection) (connsync.Service, bool) {
	l, found := s.copied(c)
	return l.Service, found
}

// copied returns the service that a connection table entry belongs to, and whether to copy the entry. It leaves out
// entries of unselected services, entries for a real server on a loopback address, and a persistence engine's
// templates.
func (s Selection) copied(c ipvsctl.Connection) (listener, bool) {
	l, found := s.find(c)
	l.Closed = s.revived != nil && !l.masterSince.IsZero() && s.revived(c, l.masterSince)
	incomplete := c.Template() && l.engine
	local := c.Dest.Addr().IsLoopback()
	return l, found && !incomplete && !local
}

// find returns the selected service that a connection table entry belongs to. It searches in the same order as the
// kernel: by firewall mark, then by address and port, then for a service on all ports.
func (s Selection) find(c ipvsctl.Connection) (listener, bool) {
	address, port := c.Virtual.Addr(), c.Virtual.Port()
	// A firewall-mark service's persistence template has no protocol, and stores the mark in place of the VIP.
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
