package clientwatch

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// roundTrip is how quickly we expect a half-open monitoring probe to reset its connection. A real client takes
	// longer than this to repeat its SYN.
	roundTrip = time.Second / 2
	// longestPause is the longest gap between packets for which a connection still counts as being in use.
	longestPause = 30 * time.Second
)

// flows follows TCP connections from one sample of the IPVS connection table to the next. Only a connection that
// completes between two samples is evidence that clients are served, because older ones stay in the table long after
// their server has failed.
type flows struct {
	known   map[flowKey]*flow // the connections in the last two samples; nil before the first
	whole   bool              // the last sample covered the entire table
	pending bool              // we need another sample, to follow up on half-open connections or failed attempts
}

type flowKey struct{ client, virtual, dest netip.AddrPort }

// flow is a TCP connection for as long as it stays in one state. The connection table doesn't show packets, but each
// packet restarts the entry's timer, so we infer them from that.
type flow struct {
	state    string
	since    time.Time     // when we first saw it in this state; zero if its age is unknown
	expires  time.Time     // the latest time at which the kernel's timer can run out
	pause    time.Duration // the gap between the last two packets that the samples have revealed
	renewed  bool          // a packet has passed more than roundTrip after the first one
	repeated bool          // the counters show that the client has sent its SYN again
	missed   bool          // it wasn't in the last sample, as can happen while the table is changing
}

func keyOf(c ipvsctl.Connection) flowKey { return flowKey{c.Client, c.Virtual, c.Dest} }

// halfOpen reports whether the connection is still in its TCP handshake. f may be nil.
func (f *flow) halfOpen() bool {
	if f == nil {
		return false
	}
	return f.state == "SYN_RECV" || f.state == "SYNACK"
}

// latestExpiry returns the latest time at which a connection's timer can run out, given the time left that the kernel
// reports, which is rounded down to whole seconds.
func latestExpiry(now time.Time, left time.Duration) time.Time {
	roundedUp := left + time.Second
	return now.Add(roundedUp)
}

// renew updates the flow from its timer in a new sample. left is the time remaining, which the kernel rounded down to
// whole seconds at some point between began and now. It reports whether the connection carries steady traffic: a packet
// has passed, and the gap between packets hasn't grown. A growing gap suggests retransmissions, because a sender that
// gets no answer doubles its delay each time.
func (f *flow) renew(began, now time.Time, left time.Duration) (steady bool) {
	f.missed = false
	earliestExpiry := began.Add(left)
	gain := earliestExpiry.Sub(f.expires)
	if gain <= 0 {
		return false
	}
	if gain > roundTrip {
		f.renewed = true
	}
	expires := latestExpiry(now, left)
	pause := expires.Sub(f.expires)
	tolerance := max(time.Second, f.pause/4)
	pauseGrew := pause > f.pause+tolerance
	steady = !pauseGrew && pause <= longestPause
	f.expires = expires
	f.pause = pause
	return steady
}

// follow compares a sample of the connection table with the previous one, and records the completed connections and
// failed attempts in the services and their real servers.
func (f *flows) follow(now time.Time, sample Sample, services map[ipvsctl.ServiceKey]*service) {
	find := finder(services)
	covered := f.covered(sample)
	known := f.carryOver()
	current := newRound(now, sample.Whole)
	f.pending = false
	for i, c := range sample.Entries {
		if c.Protocol != ipvsctl.TCP || c.Template() {
			continue
		}
		old := f.known[keyOf(c)]
		// We know the connection's age if the previous sample included it, or would have if it had existed then.
		ageKnown := old != nil || i < covered
		next := old
		if old == nil || old.state != c.State {
			next = &flow{state: c.State, expires: latestExpiry(now, c.Expires), pause: longestPause}
			if ageKnown {
				next.since = now
			}
		}
		steady := next.renew(sample.Began, now, c.Expires)
		known[keyOf(c)] = next

		s, srv := find(c)
		if s == nil || slices.Contains(sample.Own, c.Client.Addr()) {
			continue
		}
		if steady && c.State == "ESTABLISHED" {
			longestSilence := 2*next.pause + readEvery
			overdue := now.Add(longestSilence)
			s.inUseUntil = timex.Later(s.inUseUntil, overdue)
		}
		justOpened := old == nil && ageKnown
		switch {
		case srv == nil || c.Learned || c.State == "NONE": // this says nothing about a real server that we watch
		case next.halfOpen():
			f.pending = true
			sameState := next == old
			startKnown := !next.since.IsZero()
			if sameState && startKnown {
				a := attempt{flow: next, client: c.Client.Addr(), nearby: sample.fromNearby(c), service: s, server: srv}
				current.attempts = append(current.attempts, a)
			}
		case old.halfOpen() || justOpened:
			current.addAnswer(c, s, srv)
		}
	}

	f.known = known
	f.whole = sample.Whole
	current.record(services)
	for _, s := range services {
		for _, srv := range s.servers {
			if srv.waiting.count > 0 || srv.abandoned.count > 0 {
				f.pending = true
			}
		}
	}
}

// carryOver returns a new map with the last sample's connections, each marked as missed until the next sample includes
// it. That way a connection is only forgotten once two samples in a row lack it.
func (f *flows) carryOver() map[flowKey]*flow {
	known := make(map[flowKey]*flow, len(f.known))
	for key, old := range f.known {
		if !old.missed {
			old.missed = true
			known[key] = old
		}
	}
	return known
}

// covered returns how many of a sample's leading entries lie in the part of the connection table that the previous
// sample also read. An unknown connection among those must be new.
func (f *flows) covered(sample Sample) int {
	if f.whole {
		return len(sample.Entries)
	}
	// The kernel always lists the entries in the same order, so that part ends at the last known entry.
	for i, c := range slices.Backward(sample.Entries) {
		if _, seen := f.known[keyOf(c)]; seen {
			return i
		}
	}
	return 0
}

// marks reports whether packets to the given address and port get this service's firewall mark.
func (s *service) marks(address netip.Addr, port uint16) bool {
	return slices.ContainsFunc(s.Marked, func(marked config.Range) bool {
		hasAddress := marked.From.Compare(address) <= 0 && address.Compare(marked.To) <= 0
		hasPort := marked.FromPort <= port && port <= marked.ToPort
		return hasAddress && hasPort
	})
}

// finder returns a function that looks up a TCP connection's service and real server. Both are nil if we don't watch
// the service, and the server alone is nil if we don't watch that server.
func finder(services map[ipvsctl.ServiceKey]*service) func(ipvsctl.Connection) (*service, *server) {
	var marked []*service
	for key, s := range services {
		if key.FWMark != 0 && s.Protocol == ipvsctl.TCP {
			marked = append(marked, s)
		}
	}
	return func(c ipvsctl.Connection) (*service, *server) {
		address := c.Virtual.Addr()
		port := c.Virtual.Port()
		s := services[ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: address, Port: port}]
		matches := func(s *service) bool { return s.marks(address, port) }
		if i := slices.IndexFunc(marked, matches); i >= 0 {
			s = marked[i]
		}
		if s == nil {
			return nil, nil
		}
		key := ipvsctl.DestKey{Address: c.Dest.Addr(), Port: c.Dest.Port()}
		if srv := s.servers[key]; srv != nil {
			return s, srv
		}
		key.Port = 0 // a real server without a port receives all the ports of a firewall mark
		return s, s.servers[key]
	}
}
