package vrrp

import (
	"context"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// linkKey identifies a link: there is one for each interface and family.
type linkKey struct {
	name   string
	family Family
}

// link is the loop's state of one interface and family.
type link struct {
	linkKey
	routers [256]*router // by VRID
	heard   VRIDs        // those that were received before the first call of Speaker.Set
	carrier bool
	// seenDown is true if the carrier was ever lost. From the time in settled, the link is trusted to pass packets
	// again.
	seenDown bool
	settled  time.Time
	drained  uint64 // the last turn in which the waiting packets were handled
	port     Port   // nil while it cannot be opened
	// hearsEarly is true if the port can receive packets before the firewall. An error that prevents this is stored
	// in earlyErr.
	hearsEarly bool
	earlyErr   error
	sources    []source // where adverts come from; empty while port is nil
	noCarrier  bool     // the keeper found no carrier
	problem    string   // why the port cannot be opened, or has no source address

	multicast        [][]byte   // multicast adverts of this turn
	multicastSenders []*router  // the sender of each
	directed         []Outgoing // adverts of this turn to peers, or through RouterConfig.Via
	directedSenders  []*router  // the sender of each
	dropped          drops      // of all VRIDs
	limits           [dropReasons]logLimit
	// strangers holds the VRIDs that were received but have no router here. reopened is when the port was last opened
	// to such VRIDs again, or zero if that has never happened.
	strangers map[uint8]stranger
	reopened  time.Time

	keeper  *keeper
	discard context.CancelFunc // ends the keeper
}

// shortestInterval returns the shortest interval of the link's routers; zero if there is none.
func (k *link) shortestInterval() (shortest time.Duration) {
	for _, r := range k.routers {
		if r == nil {
			continue
		}
		if shortest == 0 || r.cfg.Interval < shortest {
			shortest = r.cfg.Interval
		}
	}
	return shortest
}

// sourceFor returns the source of adverts to these peers; zero if it is unknown.
func (k *link) sourceFor(peers []netip.Addr) source {
	for _, s := range k.sources {
		if slices.Equal(s.peers, peers) {
			return s
		}
	}
	// Until the keeper has found it, use any source that is in the list.
	for _, s := range k.sources {
		if slices.Contains(peers, s.address) {
			return source{peers: peers, address: s.address}
		}
	}
	return source{}
}

// enqueue keeps an advert of a router for the end of the turn.
func (k *link) enqueue(r *router, o Outgoing) {
	// Only a master uses the virtual MAC address. A router that gives way does not: its
	// successor may have announced the addresses already.
	if !o.To.IsValid() && r.state() == Master {
		o.Via = r.cfg.Via
	}
	if o.To.IsValid() || o.Via != "" {
		k.directed = append(k.directed, o)
		k.directedSenders = append(k.directedSenders, r)
		return
	}
	k.multicast = append(k.multicast, o.Message)
	k.multicastSenders = append(k.multicastSenders, r)
}

// logLimit allows one log line a minute.
type logLimit struct {
	next       time.Time
	suppressed int
}

const logEvery = time.Minute

// pass reports whether to write a line now, and how many were suppressed since the last one.
func (g *logLimit) pass(now time.Time) (bool, int) {
	if now.Before(g.next) {
		g.suppressed++
		return false, 0
	}
	n := g.suppressed
	g.suppressed = 0
	g.next = now.Add(logEvery)
	return true, n
}

// keeper keeps the port of a link open, in a goroutine of its own. The loop passes it the
// wanted sources and VRIDs, and gets the results as linkUpdates.
type keeper struct {
	link *link // only as identity; the keeper does not access its fields
	linkKey
	net      Network
	opened   Port // the first port, if it is already open
	wanted   atomic.Pointer[wanted]
	vrids    atomic.Pointer[VRIDs]
	early    atomic.Pointer[VRIDs] // the VRIDs to receive before the firewall too
	kick     chan struct{}         // capacity 1, see nudge
	updates  chan<- linkUpdate
	ready    chan<- *link  // reports that the link has packets to receive
	received chan received // capacity 1: the loop's answer to a message on the channel ready
}

// wanted describes the source addresses that a keeper has to find, see SourceRule.
type wanted struct {
	virtual, owned []netip.Addr
	peers          [][]netip.Addr // one source for each list; the empty list means multicast
	interval       time.Duration  // the shortest interval among the link's routers; zero if there is none
}

// source is the source address of adverts to one list of peers.
type source struct {
	peers   []netip.Addr
	address netip.Addr // zero if there is none
	problem string     // why there is none
	pending bool       // there will be one soon
}

// linkUpdate is what a keeper found out about its link.
type linkUpdate struct {
	link     *link
	port     Port     // nil if it cannot be opened
	sources  []source // at least one has an address or is pending
	earlyErr error    // the error of EarlyPort.ListenEarly
	err      error    // why port is nil
}

// received is the result of one Receive.
type received struct {
	n   int
	err error
}

// nudge makes the keeper check the interface at once instead of within a second.
func (k *keeper) nudge() { syncx.Wake(k.kick) }
