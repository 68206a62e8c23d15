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
	// roundTrip is the time within which a half-open monitor resets its connection. A SYN is repeated later.
	roundTrip = time.Second / 2
	// longestPause is the longest pause of a connection that is in use.
	longestPause = 30 * time.Second
)

// flows follows TCP connections from one sample to the next. Only a connection that completes between two samples is
// evidence: older ones stay in the table long after their server has failed.
type flows struct {
	known   map[flowKey]*flow // nil before the first sample
	whole   bool              // the last sample was the whole table
	pending bool              // the last sample had half-open connections of clients, or failed attempts still count
}

type flowKey struct{ client, virtual, dest netip.AddrPort }

// flow is a connection in one state. Each packet renews its timer.
type flow struct {
	state    string
	since    time.Time     // when it was first seen in this state; zero if its age is unknown
	expires  time.Time     // the latest time at which its timer in the kernel can run out
	pause    time.Duration // between the last two packets that the samples have shown
	renewed  bool          // a packet has passed later than a round trip after the first one
	repeated bool          // the counters show that the client has sent its SYN again
	missed   bool          // the last sample lacked it, as can happen while the table changes
}

func keyOf(c ipvsctl.Connection) flowKey { return flowKey{c.Client, c.Virtual, c.Dest} }

func (f *flow) halfOpen() bool {
	if f == nil {
		return false
	}
	return f.state == "SYN_RECV" || f.state == "SYNACK"
}

// latestExpiry returns when a timer runs out at the latest. The kernel has rounded the time left down to seconds.
func latestExpiry(now time.Time, left time.Duration) time.Time {
	roundedUp := left + time.Second
	return now.Add(roundedUp)
}

// renew records the timer of an entry, which the kernel has rounded down to seconds at some time between began and now.
// It reports whether a packet has passed, and its pause has not grown. A sender without answers doubles each pause.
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

// follow compares a sample with the previous one, and records the result in the services and their servers.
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
		ageKnown := old != nil || i < covered // the previous sample had it, or would have had it if it had existed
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
		case srv == nil || c.Learned || c.State == "NONE": // no evidence about a watched server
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

// carryOver returns the flows of the last sample, and marks them as missed until the next sample has them.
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

// covered returns how many entries of a sample are in the part of the table that the previous sample covered.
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

// marks reports whether packets to an address and port get the firewall mark of the service.
func (s *service) marks(address netip.Addr, port uint16) bool {
	return slices.ContainsFunc(s.Marked, func(marked config.Range) bool {
		hasAddress := marked.From.Compare(address) <= 0 && address.Compare(marked.To) <= 0
		hasPort := marked.FromPort <= port && port <= marked.ToPort
		return hasAddress && hasPort
	})
}

// finder returns a function that finds the listener and the real server of a connection. The server is nil if it is
// not watched.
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
		key.Port = 0 // a server without a port gets all ports of a mark
		return s, s.servers[key]
	}
}
