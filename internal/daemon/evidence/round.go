package evidence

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
	service *service
	server  *server
}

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
func (n *round) addAnswer(c ipvsctl.Connection, s *service, r *server) {
	n.served[c.Client.Addr()] = true
	n.answered[r] = true
	switch {
	case c.State != "CLOSE":
		r.completed = n.now
		n.complete[s] = true
	case s.nat: // otherwise the reset came from the client
		n.resets[s]++
	}
}

// record updates the services and their servers.
func (n *round) record(services map[ipvsctl.ServiceKey]*service) {
	unresponsive := n.unresponsive()
	for _, s := range services {
		s.unresponsive = unresponsive[s]
		s.resets.add(failuresAt(n.now, n.resets[s]))
		if n.complete[s] {
			s.resets = failures{}
		}
	}
	for r := range n.answered {
		r.cleared = n.now
		r.waiting = failures{}
		r.syns = streak{}
	}
	waiting, abandoned := n.failures()
	for _, s := range services {
		for _, r := range s.servers {
			// A sample that ends early, as on a busy machine, does not refute a larger one.
			refutes := n.whole || waiting[r].count >= r.waiting.count
			outdated := n.now.Sub(r.waiting.last) > failureTTL
			if refutes || outdated {
				r.waiting = waiting[r]
			}
			r.abandoned = abandoned[r]
		}
	}
}

// unresponsive returns the clients that keep failing although their server has served another client.
func (n *round) unresponsive() map[*service]map[netip.Addr]bool {
	unresponsive := make(map[*service]map[netip.Addr]bool)
	for _, a := range n.attempts {
		servedOthers := n.answered[a.server] && !a.since.Before(a.server.cleared)
		suspect := servedOthers || a.service.unresponsive[a.client]
		if n.served[a.client] || !suspect {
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
func (n *round) failures() (waiting, abandoned map[*server]failures) {
	waiting = make(map[*server]failures)
	abandoned = make(map[*server]failures)
	count := func(all map[*server]failures, a attempt) {
		f := all[a.server]
		f.add(failuresAt(a.since, 1))
		all[a.server] = f
	}
	tries := make(map[netip.Addr]int)
	for _, a := range n.attempts {
		tries[a.client]++
	}
	counted := make(map[netip.Addr]bool)
	for _, a := range n.attempts {
		outdated := a.since.Before(a.server.cleared)
		if outdated || a.service.unresponsive[a.client] || counted[a.client] {
			continue
		}
		// The timer misses most clients that repeat their SYN only once, but the counters may show them.
		onlySYNs := n.whole && tries[a.client] > 1 && a.server.syns.includes(a.since)
		if onlySYNs && a.server.syns.repeats() {
			a.repeated = true
		}
		// With NAT the repeated answers of the server also renew the timer.
		unanswered := a.since.After(a.server.answered)
		// The answers on open connections hide whether an attempt got one. But no ordinary scan tries so often.
		keepsTrying := tries[a.client] >= manyTries && a.service.inUse(n.now)
		timerShowsRepeat := a.renewed && (unanswered || keepsTrying)
		switch {
		case a.repeated || timerShowsRepeat:
			count(waiting, a)
			// A part of the table may lack the few good connections beside a flood from one address.
			counted[a.client] = !n.whole
		case onlySYNs && unanswered:
			count(abandoned, a)
		}
	}
	return waiting, abandoned
}
