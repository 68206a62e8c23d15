package clientwatch

import (
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// manyTries is how many half-open connections one address must have before we take it for a client that really needs
// the service, rather than a port scan.
const manyTries = 20

// manyClients is how many clients must have given up on one real server before we suspect that it refuses them, and
// also how many times as many as at a server that works.
const manyClients = 10

// round collects what one sample of the IPVS connection table shows about new connections: which ones completed their
// handshake, and which are stuck.
type round struct {
	now      time.Time
	whole    bool // the sample covers the entire table
	attempts []attempt
	served   map[netip.Addr]bool // the clients that got an answer
	answered map[*server]bool    // the real servers with a new connection that's past its handshake
	resets   map[*service]int    // how many new NAT connections were reset
	complete map[*service]bool   // the services with a new connection that completed and wasn't reset
}

// attempt is a client's TCP connection that's still half-open after we saw it in an earlier sample, so it may be
// failing.
type attempt struct {
	*flow
	client  netip.Addr
	nearby  bool // the client is in the real server's subnet
	service *service
	server  *server
}

// outdated reports whether the attempt began before its real server's failures were last cleared, so that it no longer
// counts against the server.
func (a attempt) outdated() bool { return a.since.Before(a.server.cleared) }

func newRound(now time.Time, whole bool) *round {
	return &round{
		now:      now,
		whole:    whole,
		served:   map[netip.Addr]bool{},
		answered: map[*server]bool{},
		resets:   map[*service]int{},
		complete: map[*service]bool{},
	}
}

// addAnswer records a new connection that has gotten past its handshake, which shows that the real server srv answered.
func (r *round) addAnswer(c ipvsctl.Connection, s *service, srv *server) {
	r.served[c.Client.Addr()] = true
	r.answered[srv] = true
	switch {
	case c.State != "CLOSE":
		srv.completed = r.now
		r.complete[s] = true
	case s.nat: // without NAT we only see the client's packets, so the reset was the client's
		r.resets[s]++
	}
}

// record applies the sample's results to the services and their real servers. It clears the failures of servers that
// answered, and updates the others' failed attempts.
func (r *round) record(services map[ipvsctl.ServiceKey]*service) {
	unresponsive := r.unresponsive()
	for _, s := range services {
		s.unresponsive = unresponsive[s]
		newResets := failuresAt(r.now, r.resets[s])
		s.resets.add(newResets)
		if r.complete[s] {
			s.resets = failures{}
		}
	}
	for srv := range r.answered {
		srv.cleared = r.now
		srv.waiting = failures{}
		srv.syns = streak{}
	}
	waiting, abandoned := r.failures()
	stuck := r.stuckClients()
	for _, s := range services {
		for srv, f := range s.singledOut(stuck) {
			if f.count > abandoned[srv].count {
				abandoned[srv] = f
			}
		}
		for _, srv := range s.servers {
			// A sample that was cut short, as on a busy machine, doesn't disprove the failures that a larger one
			// showed.
			refutes := r.whole || waiting[srv].count >= srv.waiting.count
			outdated := r.now.Sub(srv.waiting.last) > failureTTL
			if refutes || outdated {
				srv.waiting = waiting[srv]
			}
			srv.abandoned = abandoned[srv]
		}
	}
}

// unresponsive returns, for each service, the clients whose handshakes keep failing although their real server has
// since served someone else. We don't blame the server for those.
func (r *round) unresponsive() map[*service]map[netip.Addr]bool {
	unresponsive := make(map[*service]map[netip.Addr]bool)
	for _, a := range r.attempts {
		servedOthers := r.answered[a.server] && !a.outdated()
		suspect := servedOthers || a.service.unresponsive[a.client]
		if r.served[a.client] || !suspect {
			continue
		}
		if unresponsive[a.service] == nil {
			unresponsive[a.service] = make(map[netip.Addr]bool)
		}
		unresponsive[a.service][a.client] = true
	}
	return unresponsive
}

// failures counts the sample's failed connection attempts for each real server. waiting counts clients that repeat
// their SYN because they're waiting for an answer, which scans and half-open monitoring probes don't do. abandoned
// counts clients that send nothing more but try again from another port, as a refused client may.
func (r *round) failures() (waiting, abandoned map[*server]failures) {
	waiting = make(map[*server]failures)
	abandoned = make(map[*server]failures)
	count := func(all map[*server]failures, a attempt) {
		f := all[a.server]
		f.add(failuresAt(a.since, 1))
		if a.nearby {
			f.nearby++
		}
		all[a.server] = f
	}
	tries := make(map[netip.Addr]int)
	for _, a := range r.attempts {
		tries[a.client]++
	}
	counted := make(map[netip.Addr]bool)
	for _, a := range r.attempts {
		if a.outdated() || a.service.unresponsive[a.client] || counted[a.client] {
			continue
		}
		// The connection's timer misses most clients that only repeat their SYN once, but the counters may show them.
		triedAgain := tries[a.client] > 1
		onlySYNs := r.whole && triedAgain && a.server.syns.includes(a.since)
		if onlySYNs && a.server.syns.repeats() {
			a.repeated = true
		}
		// With NAT, the server's repeated answers also renew the timer, so a renewal only proves that the client
		// repeated its SYN if no answers came back.
		unanswered := a.since.After(a.server.answered)
		// Replies on open connections hide whether this attempt got one, but no ordinary scan tries this often.
		keepsTrying := tries[a.client] >= manyTries && a.service.inUse(r.now)
		timerShowsRepeat := a.renewed && (unanswered || keepsTrying)
		switch {
		case a.repeated || timerShowsRepeat:
			count(waiting, a)
			// In a partial sample, each client only counts once, because the sample may show a flood from one address
			// and miss the few good connections.
			counted[a.client] = !r.whole
		case onlySYNs && unanswered:
			count(abandoned, a)
		}
	}
	return waiting, abandoned
}

// stuckClients counts the clients that have a half-open connection to one real server.
type stuckClients struct {
	all    int
	recent failures // those that have tried since the server last answered
}

// stuckClients returns the sample's clients with half-open connections, for each real server.
func (r *round) stuckClients() map[*server]stuckClients {
	type pair struct {
		server *server
		client netip.Addr
	}
	counted := make(map[pair]bool)
	stuck := make(map[*server]stuckClients)
	for _, a := range r.attempts {
		if counted[pair{a.server, a.client}] {
			continue
		}
		counted[pair{a.server, a.client}] = true
		clients := stuck[a.server]
		clients.all++
		if !a.outdated() {
			clients.recent.add(failuresAt(a.since, 1))
		}
		stuck[a.server] = clients
	}
	return stuck
}

// singledOut returns the failed attempts at each real server that seems to refuse all its clients. Without NAT we don't
// see the refusal, and a client that only tries once looks like a scan. But the scheduler spreads a scan over all
// servers, so it's suspicious if such clients pile up at one while another completes its connections.
func (s *service) singledOut(stuck map[*server]stuckClients) map[*server]failures {
	var suspects map[*server]failures
	for _, srv := range s.servers {
		f := stuck[srv].recent
		if s.nat || f.count < manyClients {
			continue
		}
		for _, other := range s.servers {
			if other.completed.After(f.first) && manyClients*stuck[other].all <= f.count {
				if suspects == nil {
					suspects = make(map[*server]failures)
				}
				suspects[srv] = f
				break
			}
		}
	}
	return suspects
}
