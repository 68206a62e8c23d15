package desired

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Newcomers holds the real servers that a reload has added and that haven't joined their pools yet, by the ID of their
// test at the VIP. A newcomer that's up still has to wait for that test, because it would lose its share of the clients
// if it lacked the VIP. The servers that haldir starts with don't wait.
type Newcomers map[string]bool

// Add adds the real servers that the config next has and old doesn't, unless live shows them in the kernel already.
// probes must include the checks of next.
func (n Newcomers) Add(old, next *config.Config, probes *Probes, live ipvsctl.LiveTable) {
	was, now := config.Different(old, next)
	known := make(map[tableEntry]bool)
	for listen, s := range config.Listeners(was) {
		for _, real := range s.At(listen).Real {
			known[tableEntry{ServiceKey(*s, listen), DestKey(real, listen)}] = true
		}
	}
	for _, s := range live {
		for _, dest := range s.Dests {
			known[tableEntry{s.Key, dest.Key}] = true
		}
	}
	for listen, s := range config.Listeners(now) {
		s := s.At(listen)
		for i, real := range s.Real {
			id := probes.ReachOf(&s, i, listen)
			if id != "" && !known[tableEntry{ServiceKey(s, listen), DestKey(real, listen)}] {
				n[id] = true
			}
		}
	}
}

// awaitsVIPTest reports whether a newcomer's test at the VIP may still pass or fail. upSince is when the server's
// health checks came up. An inconclusive test, for example across a router, doesn't keep the server waiting.
func awaitsVIPTest(test healthcheck.Verdict, upSince time.Time) bool {
	switch {
	case test.Status == healthcheck.Up, test.Status == healthcheck.Down, test.Reason == healthcheck.ReasonInvalid:
		return false
	case test.Reason == healthcheck.ReasonUnreachable: // the server may have booted since
		return test.Checked.Add(-test.Duration).Before(upSince)
	}
	return test.Checked.IsZero() || test.Reason == healthcheck.ReasonVIP
}

// holdBackNewcomers keeps the servers that await their test at the VIP out of the pool, by treating them as unchecked.
// If no other server can take the clients, it changes nothing, because an untested server is better than none.
func holdBackNewcomers(members []member) {
	standsIn := func(m member) bool { return m.canServe() && !m.untested && !m.failsAtVIP() }
	if !slices.ContainsFunc(members, standsIn) {
		return
	}
	for i := range members {
		if m := &members[i]; m.untested && m.health == healthcheck.Up {
			m.health = healthcheck.Unknown
			m.heldBack = true
		}
	}
}

// keepNewcomers copies the newcomers of a listener that haven't joined its pool to d.Newcomers, and adds the tests that
// have to be repeated to d.Retest.
func (d *State) keepNewcomers(in *Inputs, s *config.Service, listen netip.AddrPort, members []member) {
	for i, m := range members {
		id := in.Probes.ReachOf(s, i, listen)
		if in.Newcomers[id] && m.health != healthcheck.Up {
			d.Newcomers[id] = true
		}
		if m.heldBack && in.Health[id].Reason == healthcheck.ReasonUnreachable {
			d.Retest = append(d.Retest, id)
		}
	}
}
