package linger

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestStallsOnlyCountWhileTheOldMasterIsHeard(t *testing.T) {
	p := newPair(t, longest, longest)
	wantWatch := func(when string, want bool) {
		t.Helper()
		if got := p.successor.Host.Relays[0].Watch; got != want {
			t.Errorf("%s: Watch is %v", when, got)
		}
	}
	p.successor.become(desired.Role{State: vrrp.Master, Reason: vrrp.ReasonPreempted})
	wantWatch("before the old master lingers", false)
	p.old.release()
	p.exchange()
	wantWatch("once it lingers", true)
	if wait := p.successor.Next.Sub(p.now); wait >= time.Second {
		t.Errorf("a silence is noticed after %v, when the kernel may have given up", wait)
	}
	p.passUnheard(2 * peermsg.EveryInLinger)
	wantWatch("after one lost message", true)
	p.passUnheard(peermsg.EveryInLinger)
	wantWatch("during a freeze", false)
	p.exchange()
	wantWatch("after the freeze", true)
}

func TestDefaultRelayToADeadOldMasterEndsBeforeItsClientsRetransmit(t *testing.T) {
	p := newPair(t, longest, longest)
	p.successor.view.Routers[0].LingerDerived = true
	p.handOver()
	p.passUnheard(2*time.Second + 2*peermsg.EveryInLinger)
	p.successor.want("after a freeze of 2 s", "relay")
	p.passUnheard(600 * time.Millisecond)
	p.successor.want("before a client's retransmission at 3.3 s")
	p.exchange()
	p.successor.want("once the old master is back", "relay")
}

func TestStalledConnectionsAreCountedAndWarnedOfTwice(t *testing.T) {
	p := newPair(t, longest, longest)
	p.handOver()
	for stalled := range uint64(6) {
		p.successor.tally(relay.Tally{Stalled: stalled})
	}
	p.successor.wantWarning("1 connection to 192.0.2.100 stalled")
	if status := p.successor.Addresses.Relays(); len(status) != 1 || status[0].Stalled != 5 {
		t.Errorf("status %+v, want 5 stalled connections", status)
	}
	p.old.count(0)
	p.pass(3 * time.Second)
	if events := p.successor.events; len(events) != 2 || !strings.Contains(events[1], "in total, 5 connections") {
		t.Errorf("events %q, want a second one with the total", events)
	}
}
