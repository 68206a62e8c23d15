package linger

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/timex"
)

// A server that accepts no new clients either hangs or is at its connection limit, and it loses the VIP in both cases
// if it can linger. Its connections stay for as long as it serves them, and we reset the ones it doesn't.

const (
	// quietTime is how long a server that's suspended, or has ignored a short request, must do nothing at all before the
	// linger ends.
	quietTime = time.Second
	// shortestIdle is the least time for which a server may leave all of its connections idle, whatever the linger is.
	shortestIdle = 30 * time.Second
)

// ServerWatch follows what a server that accepts nobody does with its connections. The zero value is ready to use.
type ServerWatch struct {
	flows    map[tcpconn.Connection]flow
	began    time.Time
	activeAt time.Time // when the server last read or wrote; zero if it hasn't
	ignored  bool      // it has left a short request unread since then
	awakeAt  time.Time // when it was last active or not suspended
}

type flow struct {
	transferred  uint64
	waitingSince time.Time // zero unless the client is waiting for the server to accept or read
}

// Service is what a ServerWatch has seen.
type Service struct {
	ActiveAt time.Time // when the server last read or wrote; zero if it hasn't
	// Stopped is true if the server serves nobody. That frees the clients that only wait for data.
	Stopped bool
}

// See records a reading. It returns the sockets whose clients have waited too long, which the caller has to reset.
// suspended is slow, so it's only called while the server does nothing.
func (w *ServerWatch) See(
	now time.Time, all []tcpconn.Flow, suspended func() bool,
) (expired []tcpconn.Socket, s Service) {
	if w.flows == nil {
		w.began, w.awakeAt = now, now
	}
	before := w.flows
	w.flows = make(map[tcpconn.Connection]flow, len(all))
	for _, f := range all {
		last, known := before[f.Connection]
		next := flow{transferred: f.Transferred}
		progressed := known && f.Transferred != last.transferred
		short := f.IsShort()
		switch {
		case f.Accepted && f.Unread == 0:
		case !progressed && !last.waitingSince.IsZero():
			next.waitingSince = last.waitingSince
		case !progressed && short:
			next.waitingSince = now.Add(-f.SinceReceived)
		default: // an upload can be silent for a long time while the server works through its buffer
			next.waitingSince = now
		}
		if progressed {
			w.activeAt = now
		}
		if !next.waitingSince.IsZero() && now.Sub(next.waitingSince) >= track.AcceptTimeout {
			expired = append(expired, f.Socket)
			w.ignored = w.ignored || (f.Accepted && short)
		}
		w.flows[f.Connection] = next
	}
	w.ignored = w.ignored && !w.activeAt.Equal(now)
	quiet := now.Sub(timex.Later(w.began, w.activeAt)) >= quietTime
	if w.activeAt.Equal(now) || !suspended() {
		w.awakeAt = now
	}
	asleep := now.Sub(w.awakeAt) >= quietTime
	return expired, Service{ActiveAt: w.activeAt, Stopped: asleep || (w.ignored && quiet)}
}

// watchServer has the director run a ServerWatch for a VIP.
func (step *Step) watchServer(s vipFacts, ip netip.Addr) {
	step.Host.Stuck = append(step.Host.Stuck, ip)
	for _, t := range s.Config.Trackers(*s.router) {
		if t.Kind == config.TrackProcess {
			step.Host.Programs = slicesx.Include(step.Host.Programs, t.Subject)
		}
	}
}

// WithService returns s updated with what the server behind Host.Stuck does.
func (s State) WithService(service Service) State {
	s.Addresses = maps.Clone(s.Addresses)
	for ip, a := range s.Addresses {
		if a.lingers() && a.Linger.stuck {
			a.Linger.service = service
			s.Addresses[ip] = a
		}
	}
	return s
}

// whileServed returns when a linger with the flag WhileServed ends, as far as we know now.
func (l Linger) whileServed(s vipFacts) time.Time {
	activeAt := l.service.ActiveAt
	switch {
	case s.stopping:
		return l.Until
	case s.Maintenance != nil, s.router.Linger == 0: // the operator is waiting, or has turned lingers off
		return timex.Earlier(l.Until, s.Now.Add(s.router.Linger))
	case !s.stuck:
		activeAt = s.Now
	case activeAt.IsZero():
		return l.Until
	}
	until := timex.Later(l.Until, activeAt.Add(max(s.router.Linger, shortestIdle)))
	return timex.Earlier(until, l.Since.Add(config.MaxLinger))
}

// Exposed returns the VIPs whose connections couldn't linger for long if this node handed them over now.
func (s State) Exposed(v nodeview.View) (all []netip.Addr) {
	reports := readReports(v)
	for i := range v.Routers {
		router := &v.Routers[i]
		for _, ip := range router.VIPs() {
			_, prepared := s.Addresses[ip]
			relaysLong := func(r report) bool { return r.long }
			if !prepared || !slices.ContainsFunc(liveAt(withExpiry(reports[ip], router), v.Now), relaysLong) {
				all = append(all, ip)
			}
		}
	}
	for _, block := range v.Config.Anycast {
		all = append(all, block.Block().VIPs()...)
	}
	return all
}
