package vrrp

import "time"

// If the firewall of this host dropped all adverts, a backup would become a second master. So the port can also
// receive adverts before the firewall, which is called listening early. The port does this only while no advert
// passes the firewall, so it usually receives each advert only once.

const (
	// blockedAfter is how long the firewall must drop every arriving advert before the Speaker reports the blockage.
	blockedAfter = time.Second
	// duplicateSpan is the longest time between receiving an advert before the firewall and receiving it again behind
	// the firewall. The next advert of the same master comes later than that.
	duplicateSpan = MinInterval / 2
)

// Blocked tells which adverts the firewall of this host drops.
type Blocked struct {
	In  bool `json:"in,omitempty"`  // adverts of other routers
	Out bool `json:"out,omitempty"` // adverts of this router
}

// Blocked makes Run call fn when the firewall of this host starts or stops dropping a router's adverts. fn must not
// block.
func (s *Speaker) Blocked(fn func(router string, now Blocked)) {
	s.post(func(_ time.Time, l *loop) { l.onBlocked = fn })
}

// PauseEarly stops or resumes the listening before the firewall for the present masters. That listening makes Linux
// copy each packet that it forwards, so pause it while this host has no firewall. A router resumes it by itself as soon
// as it is no longer master. It does not pause if the host dropped the last adverts that it heard, as rp_filter can.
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

// resumeEarly ends the pause of a router that is no longer master.
func (r *router) resumeEarly() {
	if r.arrival.paused && r.state() != Master {
		r.arrival.paused = false
		r.link.updateFilter()
	}
}

// arrival records whether the adverts of other routers pass the firewall.
type arrival struct {
	early        bool      // the port also receives adverts before the firewall
	paused       bool      // overrides early, see Speaker.PauseEarly
	wasBlocked   bool      // Blocked.In has been set since passedAt
	passedAt     time.Time // when the last advert passed the firewall
	droppedSince time.Time // when the first advert after that was dropped; zero if there is none
}

// earlyAt returns the time at which a router must start to listen early if no advert passes the firewall until then.
// That leaves time for at least one more advert from a running master before the backup's timer expires. The result ok
// is false if the router already listens early, or cannot or must not do so.
func (r *router) earlyAt() (at time.Time, ok bool) {
	if r.arrival.early || !r.link.hearsEarly || r.cfg.ObeyFirewall {
		return at, false
	}
	overdueAfter := r.machine.masterInterval * 3 / 2
	return r.arrival.passedAt.Add(overdueAfter), true
}

// listenEarly makes the port of a link receive adverts before the firewall, for the routers whose earlyAt has come.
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

// recordArrival records whether a valid advert has passed the firewall.
func (l *loop) recordArrival(now time.Time, r *router, d *Datagram) {
	blocked := r.blocked
	switch {
	case !d.Early:
		r.arrival.passedAt = now
		r.arrival.droppedSince = time.Time{}
		r.arrival.wasBlocked = false
		blocked.In = false
		if r.arrival.early {
			r.arrival.early = false
			r.link.updateFilter()
		}
	case r.arrival.droppedSince.IsZero():
		r.arrival.droppedSince = now
	case now.Sub(r.arrival.droppedSince) >= blockedAfter:
		r.arrival.wasBlocked = true
		blocked.In = true
	}
	l.setBlocked(r, blocked)
}

// forgetArrival withdraws the report that the firewall drops incoming adverts, once no more adverts arrive.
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
