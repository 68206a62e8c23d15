// Package simulate runs the elections of a configuration in simulated time, without sockets or
// clocks. Each node runs the same state machines as in reality, with the configuration as that
// node reads it.
package simulate

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

const (
	advertTTL  = 255 // RFC 9568, section 5.1.1.3
	vridOffset = 1   // of the VRID in an advert; RFC 9568, section 5.1
)

// segment is a network segment with its nodes. An advert arrives at once, but only after all
// other events of the same instant, so that two nodes can become master at the same time.
type segment struct {
	now      time.Time
	nodes    []*node
	inFlight []sentAdvert // the adverts that were sent and not yet delivered, oldest first
}

// sentAdvert is an advert that is on its way to the other nodes.
type sentAdvert struct {
	from      *node
	ifname    string
	multicast bool
	vrrp.Datagram
}

// node is a simulated machine that runs haldir.
type node struct {
	name    string
	running bool
	routers []*router
	// The following are set when the node starts.
	groups    map[string]*vrrp.SyncGroup // by name
	byMachine map[*vrrp.Machine]*router
	byID      map[routerID][]*router // one for each IP family
}

// routerID is a VRID on an interface.
type routerID struct {
	ifname string
	vrid   uint8
}

// router is a virtual router of a node.
type router struct {
	cfg          vrrp.RouterConfig
	source       netip.Addr
	machine      *vrrp.Machine // nil while the node is not running
	masterSince  time.Time     // when it last became master
	lastAdvertAt time.Time     // when it sent its last advert
}

func (r *router) isMaster() bool {
	if r.machine == nil {
		return false
	}
	state, _, _ := r.machine.State()
	return state == vrrp.Master
}

func newSegment(nodes ...*node) *segment { return &segment{now: time.Unix(0, 0), nodes: nodes} }

// start starts the routers of a node, except groups with an ineligible member.
func (s *segment) start(n *node) {
	n.running = true
	members := map[string][]*vrrp.Machine{}
	ineligible := map[string]bool{}
	n.byMachine = map[*vrrp.Machine]*router{}
	n.byID = map[routerID][]*router{}
	for _, r := range n.routers {
		r.machine = vrrp.NewMachine(r.cfg, r.source, s.now)
		n.byMachine[r.machine] = r
		id := routerID{r.cfg.Interface, r.cfg.VRID}
		n.byID[id] = append(n.byID[id], r)
		if name := r.cfg.Group; name != "" {
			members[name] = append(members[name], r.machine)
			if r.cfg.Ineligible != "" {
				ineligible[name] = true
			}
		}
	}
	n.groups = map[string]*vrrp.SyncGroup{}
	for name, machines := range members {
		n.groups[name] = vrrp.NewSyncGroup(machines...)
	}
	for _, r := range n.routers {
		if !ineligible[r.cfg.Group] {
			s.step(n, r, vrrp.Event{Kind: vrrp.EventStart, Reason: vrrp.ReasonStart})
		}
	}
}

// kill ends a node without a last advert.
func (s *segment) kill(n *node) {
	n.running = false
	for _, r := range n.routers {
		r.machine = nil
	}
}

// handOver makes a node hand over all roles, like `haldir failover`.
func (s *segment) handOver(n *node) {
	for _, r := range n.routers {
		s.step(n, r, vrrp.Event{Kind: vrrp.EventHandover})
	}
}

// run advances the time by d and handles all events until then.
func (s *segment) run(d time.Duration) {
	until := s.now.Add(d)
	for {
		s.deliver()
		next := s.nextDeadline(until)
		if !next.Before(until) {
			s.now = until
			return
		}
		if next.After(s.now) {
			s.now = next
		}
		s.fireTimers()
	}
}

// nextDeadline returns the earliest deadline of all routers, or limit if none is before it.
func (s *segment) nextDeadline(limit time.Time) time.Time {
	next := limit
	for _, n := range s.nodes {
		for _, r := range n.routers {
			if at, ok := r.deadline(); ok && at.Before(next) {
				next = at
			}
		}
	}
	return next
}

// fireTimers advances the routers whose deadline has come.
func (s *segment) fireTimers() {
	for _, n := range s.nodes {
		for _, r := range n.routers {
			at, ok := r.deadline()
			due := ok && !at.After(s.now)
			if due {
				s.drive(n, r, func() []vrrp.Action { return r.machine.Advance(s.now) })
			}
		}
	}
}

func (r *router) deadline() (time.Time, bool) {
	if r.machine == nil {
		return time.Time{}, false
	}
	return r.machine.Deadline()
}

func (s *segment) step(n *node, r *router, ev vrrp.Event) {
	if r.machine != nil {
		s.drive(n, r, func() []vrrp.Action { return r.machine.Step(s.now, ev) })
	}
}

// drive performs the actions of one call of a router's machine, and makes the other members of its group follow.
func (s *segment) drive(n *node, r *router, call func() []vrrp.Action) {
	from, _, _ := r.machine.State()
	actions := call()
	s.perform(n, r, actions)
	s.follow(n, r, from)
}

// follow moves the group of r, which was in the state from. All members move before any of them is followed in turn,
// or each would ask all the remaining ones again.
func (s *segment) follow(n *node, r *router, from vrrp.State) {
	group := n.groups[r.cfg.Group]
	if group == nil {
		return
	}
	type moved struct {
		router *router
		from   vrrp.State
	}
	var all []moved
	for _, move := range group.Moves(r.machine, from) {
		member := n.byMachine[move.Member]
		before, _, _ := move.Member.State()
		s.perform(n, member, move.Member.Step(s.now, move.Event))
		all = append(all, moved{member, before})
	}
	for _, m := range all {
		s.follow(n, m.router, m.from)
	}
}

func (s *segment) perform(n *node, r *router, actions []vrrp.Action) {
	for _, a := range actions {
		switch a.Kind {
		case vrrp.ActionSend:
			r.lastAdvertAt = s.now
			to := cmp.Or(a.To, r.cfg.Family().Group())
			s.inFlight = append(s.inFlight, sentAdvert{
				from:      n,
				ifname:    r.cfg.Interface,
				multicast: !a.To.IsValid(),
				Datagram:  vrrp.Datagram{Source: r.source, Destination: to, TTL: advertTTL, Payload: a.Message},
			})
		case vrrp.ActionTransition:
			if a.Transition.To == vrrp.Master && a.Transition.From != vrrp.Master {
				r.masterSince = s.now
			}
		}
	}
}

// deliver delivers the adverts that were sent, and those sent in response.
func (s *segment) deliver() {
	for len(s.inFlight) > 0 {
		a := s.inFlight[0]
		s.inFlight = s.inFlight[1:]
		for _, n := range s.nodes {
			if n != a.from && n.running {
				s.receive(n, &a)
			}
		}
	}
	s.inFlight = nil
}

// isFor reports whether the advert reaches a router that has its routerID.
func (a *sentAdvert) isFor(r *router) bool {
	addressed := a.multicast || a.Destination == r.source
	return addressed && r.cfg.Family() == vrrp.FamilyOf(a.Source)
}

func (s *segment) receive(n *node, a *sentAdvert) {
	for _, r := range n.byID[routerID{a.ifname, a.Payload[vridOffset]}] {
		if !a.isFor(r) {
			continue
		}
		var p vrrp.Packet
		verdict := p.ParseFor(&r.cfg, &a.Datagram)
		if verdict == vrrp.Accepted {
			s.step(n, r, vrrp.Event{Kind: vrrp.EventPacket, From: a.Source, Packet: &p})
		}
	}
}
