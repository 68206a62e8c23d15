package vrrp

import "time"

// If this host's firewall dropped all adverts, a backup would become a second master. To prevent that, a port can also
// capture adverts before they reach the firewall, which this package calls listening early. It only does so while no
// advert is getting through the firewall, so each advert is usually received just once.

const (
	// blockedAfter is how long the firewall must drop every arriving advert before the Speaker reports the blockage.
	blockedAfter = time.Second
	// duplicateSpan is the longest expected gap between capturing an advert ahead of the firewall and receiving the
	// same advert after it has passed the firewall. The master's next advert always comes later than that.
	duplicateSpan = MinInterval / 2
)

// Blocked says in which directions this host's firewall is dropping a router's adverts.
type Blocked struct {
	In  bool `json:"in,omitempty"`  // adverts of other routers
	Out bool `json:"out,omitempty"` // adverts of this router
}

// Blocked makes Run call fn when this host's firewall starts or stops dropping a router's adverts. fn must not block.
func (s *Speaker) Blocked(fn func(router string, now Blocked)) {
	s.post(func(_ time.Time, l *loop) { l.onBlocked = fn })
}

// PauseEarly pauses or resumes listening for adverts ahead of the firewall (see [EarlyPort]) for the routers that are
// currently master. That listening makes Linux copy every packet it forwards, so pause it while this host has no
// firewall. A router resumes automatically as soon as it's no longer master. It doesn't pause at all if the host
// dropped the last adverts it heard, as rp_filter can.
func (s *Speaker) PauseEarly(paused bool) {
	s.post(func(_ time.Time, l *loop) {
		for _, r := range l.routers {
			r.arrival.paused = paused && r.state() == Master && !r.arrival.wasBlocked
		}
		for _, lnk := range l.links {
			lnk.updateFilter()
		}
	})
}

// resumeEarly undoes Speaker.PauseEarly for a router that's no longer master, so that it can listen ahead of the
// firewall again.
func (r *router) resumeEarly() {
	if r.arrival.paused && r.state() != Master {
		r.arrival.paused = false
		r.link.updateFilter()
	}
}

// arrival records whether the adverts that a router receives are getting through this host's firewall.
type arrival struct {
	early        bool      // the port also receives adverts before the firewall
	paused       bool      // overrides early, see Speaker.PauseEarly
	wasBlocked   bool      // Blocked.In has been set since passedAt
	passedAt     time.Time // when the last advert passed the firewall
	droppedSince time.Time // when the first advert after that was dropped; zero if there is none

	admitted     []admittedSender // the hosts whose adverts have passed the firewall, oldest first
	dropsPartner bool             // like wasBlocked, but for the adverts of a host that's known to be another node
}

// earlyAt returns when r must start listening ahead of the firewall if no advert has passed the firewall by then. That
// leaves time for at least one more advert from a running master before a backup's timer expires. ok is false if r is
// already listening there, its port can't, or ObeyFirewall is set.
func (r *router) earlyAt() (at time.Time, ok bool) {
	if r.arrival.early || !r.link.hearsEarly || r.cfg.ObeyFirewall {
		return at, false
	}
	overdueAfter := r.machine.masterInterval * 3 / 2
	return r.arrival.passedAt.Add(overdueAfter), true
}

// listenEarly makes a link's port capture adverts ahead of the firewall for each router whose next advert is overdue
// (see earlyAt).
func (l *loop) listenEarly(now time.Time, lnk *link) {
	for _, r := range lnk.routers {
		if r == nil || r.machine == nil {
			continue
		}
		if at, ok := r.earlyAt(); ok && !now.Before(at) {
			r.arrival.early = true
			l.schedule(r)
		}
	}
	lnk.updateFilter()
}

// recordArrival records whether a valid advert passed the firewall or was only captured ahead of it. The former stops
// the capturing. If only the latter happens for blockedAfter, the router reports Blocked.In.
func (l *loop) recordArrival(now time.Time, r *router, d *Datagram) {
	blocked := r.blocked
	switch {
	case !d.Early:
		r.arrival.passedAt = now
		r.arrival.droppedSince = time.Time{}
		r.arrival.wasBlocked = false
		r.arrival.dropsPartner = false
		r.arrival.admit(d.Source, l.packet.Priority)
		blocked.In = false
		if r.arrival.early {
			r.arrival.early = false
			r.link.updateFilter()
		}
	case r.arrival.droppedSince.IsZero():
		r.arrival.droppedSince = now
	case now.Sub(r.arrival.droppedSince) >= blockedAfter:
		r.arrival.wasBlocked = true
		if r.arrival.knows(l.partners[r.cfg.Name], d.Source) {
			r.arrival.dropsPartner = true
		}
		blocked.In = true
	}
	l.setBlocked(r, blocked)
}

// forgetArrival clears r's Blocked.In once no advert has arrived for three intervals, not even ahead of the firewall.
func (l *loop) forgetArrival(now time.Time, r *router) {
	silent := now.Sub(r.heard.at) > 3*r.heard.Interval
	if silent && !r.arrival.droppedSince.IsZero() {
		r.arrival.droppedSince = time.Time{}
		l.setBlocked(r, Blocked{Out: r.blocked.Out})
	}
}

// setBlocked records which of a router's adverts the firewall drops, and logs and reports each change.
func (l *loop) setBlocked(r *router, blocked Blocked) {
	if blocked == r.blocked {
		return
	}
	r.blocked = blocked
	if blocked.In || blocked.Out {
		l.log.Warn("the firewall of this host drops adverts",
			"router", r.cfg.Name, "interface", r.link.name, "received", blocked.In, "sent", blocked.Out)
	} else {
		l.log.Info("the firewall of this host no longer drops adverts", "router", r.cfg.Name, "interface", r.link.name)
	}
	if l.onBlocked != nil {
		l.onBlocked(r.cfg.Name, blocked)
	}
}
