package clientwatch

import (
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// manyTries is how many half-open connections make an address a client that needs the service.
const manyTries = 20

// round holds what one sample shows about new connections.
type round struct {
	now      time.Time
	whole    bool // the sample is the whole table
	attempts []attempt
	served   map[netip.Addr]bool // the clients that got an answer
	answered map[*server]bool    // the servers with a new connection that is past its handshake
	resets   map[*service]int    // how many new connections through NAT were reset
	complete map[*service]bool   // the services with such a connection that was not reset
}

// attempt is a half-open connection that was also in an earlier sample.
type attempt struct {
	*flow
	client  netip.Addr
	nearby  bool // the client is in the network of the server
	service *service
	server  *server
}

// outdated reports whether the attempt began before the failures of its server were last reset.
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

// addAnswer adds a new connection that is past its handshake.
func (r *round) addAnswer(c ipvsctl.Connection, s *service, srv *server) {
	r.served[c.Client.Addr()] = true
	r.answered[srv] = true
	switch {
	case c.State != "CLOSE":
		srv.completed = r.now
		r.complete[s] = true
	case s.nat: // otherwise the reset came from the client
		r.resets[s]++
	}
}

// record updates the services and their servers.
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
	for _, s := range services {
		for _, srv := range s.servers {
			// A sample that ends early, as on a busy machine, does not refute a larger one.
			refutes := r.whole || waiting[srv].count >= srv.waiting.count
			outdated := r.now.Sub(srv.waiting.last) > failureTTL
			if refutes || outdated {
				srv.waiting = waiting[srv]
			}
			srv.abandoned = abandoned[srv]
		}
	}
}

// unresponsive returns the clients that keep failing although their server has served another client.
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

// failures counts the failed attempts at each server. A client that waits for an answer repeats its SYN, which scans
// and half-open monitors do not. A client that was refused sends nothing more, but may try again from another port.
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
		// The timer misses most clients that repeat their SYN only once, but the counters may show them.
		triedAgain := tries[a.client] > 1
		onlySYNs := r.whole && triedAgain && a.server.syns.includes(a.since)
		if onlySYNs && a.server.syns.repeats() {
			a.repeated = true
		}
		// With NAT the repeated answers of the server also renew the timer.
		unanswered := a.since.After(a.server.answered)
		// The answers on open connections hide whether an attempt got one. But no ordinary scan tries so often.
		keepsTrying := tries[a.client] >= manyTries && a.service.inUse(r.now)
		timerShowsRepeat := a.renewed && (unanswered || keepsTrying)
		switch {
		case a.repeated || timerShowsRepeat:
			count(waiting, a)
			// In a partial sample each client counts only once. Such a sample may show a flood from one address, and
			// miss the few good connections.
			counted[a.client] = !r.whole
		case onlySYNs && unanswered:
			count(abandoned, a)
		}
	}
	return waiting, abandoned
}
