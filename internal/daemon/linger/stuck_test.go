package linger

import (
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestOnlyConnectionsThatTheServerLeavesWaitingAreReset(t *testing.T) {
	const never = -1
	type flowAt func(elapsed time.Duration) tcpconn.Flow
	unread := func(bytes int, age time.Duration) flowAt {
		return func(elapsed time.Duration) tcpconn.Flow {
			return tcpconn.Flow{Accepted: true, Unread: bytes, SinceReceived: age + elapsed}
		}
	}
	idle := unread(0, time.Hour)
	slowUpload := func(elapsed time.Duration) tcpconn.Flow {
		f := unread(1<<20, time.Minute)(elapsed)
		f.Transferred = uint64(elapsed / (2 * time.Second))
		return f
	}
	busy := func(elapsed time.Duration) tcpconn.Flow {
		return tcpconn.Flow{Accepted: true, Transferred: uint64(elapsed)}
	}
	chatty := func(time.Duration) tcpconn.Flow { return tcpconn.Flow{Accepted: true, Unread: 100} }
	queued := func(elapsed time.Duration) tcpconn.Flow { return tcpconn.Flow{SinceReceived: elapsed} }
	tests := map[string]struct {
		subject, other flowAt
		reset, stopped time.Duration
	}{
		"an idle session":               {idle, idle, never, never},
		"a slow upload":                 {slowUpload, idle, never, never},
		"an upload to a stalled server": {unread(1<<20, time.Minute), idle, 3 * time.Second, never},
		"a client in the accept queue":  {queued, idle, 3 * time.Second, never},
		"a request to a hung server":    {unread(100, 4*time.Second), idle, 0, time.Second},
		"a client that keeps talking":   {chatty, idle, 3 * time.Second, 3 * time.Second},
		"a request to one hung worker":  {unread(100, 4*time.Second), busy, 0, never},
	}
	for name, test := range tests {
		var watch ServerWatch
		var reset, stopped time.Duration = never, never
		for elapsed := time.Duration(0); elapsed < 10*time.Second; elapsed += 250 * time.Millisecond {
			flows := []tcpconn.Flow{test.other(elapsed), test.subject(elapsed)}
			flows[1].Remote = netip.MustParseAddrPort("192.0.2.9:5000")
			if reset != never {
				flows = flows[:1]
			}
			expired, service := watch.See(time.Unix(1, 0).Add(elapsed), flows, func() bool { return false })
			if len(expired) > 0 {
				reset = elapsed
			}
			if service.Stopped && stopped == never {
				stopped = elapsed
			}
		}
		if reset != test.reset || stopped != test.stopped {
			t.Errorf("%s is reset after %v, and all after %v; want %v and %v", name, reset, stopped, test.reset, test.stopped)
		}
	}
}

func TestSuspendedServerEndsTheLingerUnlessItIsActive(t *testing.T) {
	const tick = 250 * time.Millisecond
	tests := map[string]struct {
		suspendedFor time.Duration // out of every 4 s
		active, want bool
	}{
		"a suspended server":   {suspendedFor: 4 * time.Second, want: true},
		"a brief suspension":   {suspendedFor: quietTime - tick},
		"one suspended worker": {suspendedFor: 4 * time.Second, active: true},
	}
	for name, test := range tests {
		var watch ServerWatch
		flows := []tcpconn.Flow{{Accepted: true}}
		stopped := false
		for elapsed := time.Duration(0); elapsed < 10*time.Second; elapsed += tick {
			if test.active {
				flows[0].Transferred++
			}
			suspended := func() bool { return elapsed%(4*time.Second) < test.suspendedFor }
			_, service := watch.See(time.Unix(1, 0).Add(elapsed), flows, suspended)
			stopped = stopped || service.Stopped
		}
		if stopped != test.want {
			t.Errorf("%s ends the linger: %v", name, stopped)
		}
	}
}

// overload makes the old master lose the VIP because its server accepts nobody.
func (p *pair) overload() {
	p.old.view.Priorities = map[string]track.EffectivePriority{"edge": {Faulty: true, MayServe: true}}
	p.old.advance()
	p.exchange()
	p.successor.become(desired.Role{State: vrrp.Master, Reason: vrrp.ReasonPreempted})
	p.successor.want("at the takeover", "relay")
	p.old.giveWay(vrrp.ReasonHigherPriority)
	p.exchange()
	p.old.count(3)
}

func TestFullServerLingersForAsLongAsItServes(t *testing.T) {
	for name, end := range map[string]func(*machine){
		"it's idle":        func(m *machine) { m.pass(shortestIdle) },
		"it reads nothing": func(m *machine) { m.State = m.WithService(Service{Stopped: true}) },
		"haldir stops": func(m *machine) {
			m.view.Priorities, m.in.Stopping = nil, true
			m.pass(shortestIdle)
		},
	} {
		p := newPair(t, longest, longest)
		p.overload()
		for range 10 {
			p.pass(longest / 2)
			p.old.State = p.old.WithService(Service{ActiveAt: p.now})
			p.old.advance()
		}
		p.old.want("before "+name, "hide")
		if len(p.old.Host.Stuck) != 1 {
			t.Errorf("the watched VIPs are %v", p.old.Host.Stuck)
		}
		end(p.old)
		p.old.advance()
		p.old.want(name, "reset")
	}
}

func TestServerThatAcceptsAgainKeepsItsIdleConnections(t *testing.T) {
	p := newPair(t, longest, longest)
	p.overload()
	p.old.view.Priorities = nil
	p.pass(3 * shortestIdle)
	p.old.want("later", "hide")
	if len(p.old.Host.Stuck) > 0 {
		t.Error("its slow requests would still be reset")
	}
}
