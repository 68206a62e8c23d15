package vrrp

import "time"

// Listening describes ports that were opened before the Speaker and already receive adverts.
type Listening struct {
	Since time.Time       // all ports have been receiving since this time
	Ports map[string]Port // over IPv4, by interface; the Speaker closes them
	// Fresh is set if any link of the host, even one without a port here, might have come up just before the time in
	// the field Since.
	Fresh bool
}

// Listen adopts ports that were opened early. Call it before the first Set. A router that this Set starts counts the
// time since Listening.Since as part of its wait for a master, unless an advert with its VRID has arrived.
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

// silentSince returns the start of the period in which no advert with a new router's VRID was received. It returns
// zero if that time is unknown. The port might have lost packets before the loop began to read them. So the router
// also waits until a running master must have sent another advert.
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
