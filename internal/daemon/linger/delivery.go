package linger

import (
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/util/timex"
)

// A network may drop the relayed segments, because they have the source addresses of the clients. To the old master
// that looks like idle clients, so the two nodes compare their counters:
//
//  1. While no segment arrives, the old master reports the number of this lull.
//  2. If the new master relays segments after it has heard that number, it repeats the number.
//  3. If the same lull still lasts after that, the segments were lost.
//
// Each step follows from a message of the step before. So a late or lost message delays the result, but cannot make it
// wrong.
const (
	// enoughSegments is how many relayed segments have to get lost. A working network may lose one.
	enoughSegments = 2
	// transitTimeout is how much later than the message about it a relayed segment may arrive.
	transitTimeout = 200 * time.Millisecond
)

// Counters is one reading of the kernel's counters of segments. It lacks the addresses whose counters were unreadable.
type Counters struct {
	Began    time.Time
	Received map[netip.Addr]uint64 // at the addresses that linger
	Relayed  map[netip.Addr]uint64
}

// WithCounters returns the state after a reading of the counters.
func (s State) WithCounters(c Counters) State {
	next := make(Addresses, len(s.Addresses))
	for ip, a := range s.Addresses {
		if n, known := c.Received[ip]; known && a.lingers() {
			a.Linger.receiver = a.Linger.receiver.count(n, c.Began)
		}
		if n, known := c.Relayed[ip]; known && a.relays() {
			a.Relay.sender = a.Relay.sender.count(n, c.Began)
		}
		next[ip] = a
	}
	s.Addresses = next
	return s
}

// receiver is what the old master knows about the delivery of relayed segments.
type receiver struct {
	received uint64    // the last reading of the counter
	lull     uint64    // see peermsg.Linger.Lull
	dueAt    time.Time // when the segments that were relayed in this lull must have arrived; zero if there are none
	lost     bool      // they have not
}

func (r receiver) count(received uint64, at time.Time) receiver {
	if received != r.received {
		return receiver{received: received}
	}
	r.lull = received + 1 // never zero, and the same for a new director process
	r.lost = timex.Reached(r.dueAt, at)
	return r
}

// hear handles the lull in which the new master has relayed segments.
func (r receiver) hear(relayedIn uint64, now time.Time) receiver {
	stillLasts := r.lull != 0 && r.lull == relayedIn
	if stillLasts && r.dueAt.IsZero() {
		r.dueAt = now.Add(transitTimeout)
	}
	return r
}

// sender is what the new master knows about the delivery of relayed segments.
type sender struct {
	lull      uint64    // the lull that the old master reports
	heardAt   time.Time // when it first did
	counted   bool      // the counter has been read since then
	first     uint64    // the first of these readings
	relayedIn uint64    // see peermsg.Linger.RelayedIn
}

// hear handles the lull that the old master reports.
func (s sender) hear(lull uint64, now time.Time) sender {
	if lull == s.lull {
		return s
	}
	return sender{lull: lull, heardAt: now}
}

func (s sender) count(relayed uint64, at time.Time) sender {
	switch {
	case at.Before(s.heardAt): // the reading is older than the lull
	case !s.counted:
		s.counted = true
		s.first = relayed
	case relayed >= s.first+enoughSegments:
		s.relayedIn = s.lull
	}
	return s
}
