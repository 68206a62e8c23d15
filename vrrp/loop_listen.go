package vrrp

import "time"

// Listening describes ports that were opened before the Speaker existed and are already receiving adverts; see
// [Speaker.Listen].
type Listening struct {
	Since time.Time       // all ports have been receiving since this time
	Ports map[string]Port // over IPv4, by interface; the Speaker closes them
	// Fresh is set if any of the host's links, even one that isn't in Ports, may have come up just before Since. Unless
	// it hears an advert, a new backup then waits until at least a second after Since, because a switch port may not be
	// forwarding yet.
	Fresh bool
}

// Listen gives the Speaker ports that were opened ahead of time, which shortens startup. Call it before the first Set.
// Routers started by that Set count the time since Listening.Since toward their wait for a master, unless an advert
// with their VRID has arrived.
func (s *Speaker) Listen(from Listening) {
	s.post(func(now time.Time, l *loop) {
		if from.Fresh {
			l.settledAt = from.Since.Add(carrierSettle)
		}
		for name, port := range from.Ports {
			l.listeningSince = from.Since
			l.readingSince = now
			l.open(linkKey{name, IPv4}, port)
		}
	})
}

// silentSince returns since when the ports passed to Speaker.Listen have received no advert with the new router r's
// VRID, or zero if that's unknown. A port may have lost packets before the loop started reading it, so the result is
// late enough that the router still waits for a running master's next advert.
func (l *loop) silentSince(r *router) time.Time {
	listened := !l.listeningSince.IsZero() && r.link.port != nil
	if !listened || r.link.heardBeforeSet.Has(r.cfg.VRID) {
		return time.Time{}
	}
	// A backup waits three intervals, so at least one of them is left after the loop began to read.
	earliest := l.readingSince.Add(-2 * r.cfg.Interval)
	if earliest.After(l.listeningSince) {
		return earliest
	}
	return l.listeningSince
}
