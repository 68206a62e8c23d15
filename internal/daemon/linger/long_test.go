package linger

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestLongRelayRenewsItsRecordEvenAcrossARestart(t *testing.T) {
	p := newPair(t, time.Hour, time.Hour)
	p.handOver()
	settled := func() bool { return p.old.Addresses.Settled(p.now) && p.successor.Addresses.Settled(p.now) }
	if p.old.Addresses.Settled(p.now) || p.successor.Addresses.Settled(p.now) {
		t.Error("a new linger counts as settled")
	}
	for want := 1; want <= 3; want++ {
		p.pass(generationTime)
		p.successor.restart()
		p.exchange()
		p.old.want("minutes later", "hide")
		if got := p.successor.Host.Relays; len(got) != 1 || got[0].Generation != want || !settled() {
			t.Fatalf("relays %+v, want a settled one in generation %d", got, want)
		}
	}
}

func TestLongLingerIsShortened(t *testing.T) {
	for name, shorten := range map[string]func(*machine){
		"by a stop":   func(m *machine) { m.in.Stopping = true },
		"by 0.13.0":   func(m *machine) { m.successor.oldRelease = true },
		"by a reload": func(m *machine) { m.view.Routers[0].Linger = config.StopLinger },
	} {
		p := newPair(t, time.Hour, time.Hour)
		p.handOver()
		shorten(p.old)
		p.old.advance()
		p.pass(config.StopLinger - 5*time.Second)
		p.old.want(name+", before the end", "hide")
		p.pass(5 * time.Second)
		p.old.want(name, "reset")
	}
}

// The stopping node may be restarting, and can only take over once it has.
func TestStoppingNodeEndsItsLingerIfTheMasterHandsOver(t *testing.T) {
	for stopping, want := range map[bool]string{true: "reset", false: "hide"} {
		p := newPair(t, longest, longest)
		p.handOver()
		p.old.view.Stopping = stopping
		p.pass(time.Second)
		p.old.want("while the master stays", "hide")
		p.successor.become(desired.Role{State: vrrp.Leaving, Reason: vrrp.ReasonShutdown})
		p.exchange()
		p.old.want("once the master hands over", want)
	}
}

func TestOnlyRepeatedRefusalsEndALinger(t *testing.T) {
	p := newPair(t, longest, longest)
	p.handOver()
	refuse := func(n int) {
		count := Count{Connections: 1, Served: map[uint16]bool{80: true}, Refused: map[uint16]int{80: n}}
		p.old.State = p.old.WithCounts(map[netip.Addr]Count{vip: count}, p.now)
		p.old.advance()
	}
	refuse(1)
	p.old.want("after one request", "hide")
	refuse(enoughRefusals)
	p.old.want("after several", "reset")
}

func TestMissingAddressIsAPauseLikeAnyOther(t *testing.T) {
	p := newPair(t, longest, longest)
	p.old.view.Routers[0].MaxPause = 2 * time.Second
	p.old.become(desired.Role{State: vrrp.Init, Reason: vrrp.ReasonNoSource})
	p.old.want("without an address to send from", "hide")
}

func TestFailedNodeOnlyWaitsForAVIPThatCanReturn(t *testing.T) {
	for preempt, want := range map[bool][]string{true: nil, false: {"reset"}} {
		p := newPair(t, longest, longest)
		p.old.view.Routers[0].Preempt = preempt
		p.old.become(desired.Role{State: vrrp.Backup, Master: other, Reason: vrrp.ReasonStalled})
		p.old.want("at the takeover", want...)
	}
}

// Otherwise, whether a paused node gets the VIP back would depend on its connections.
func TestLingerAfterAPauseIsReportedEvenWithoutConnections(t *testing.T) {
	p := newPair(t, longest, longest)
	router := &p.old.view.Routers[0]
	router.MaxPause = 2 * time.Second
	p.successor.become(desired.Role{State: vrrp.Master, Reason: vrrp.ReasonMasterDown})
	p.old.giveWay(vrrp.ReasonStalled)
	p.old.count(0)
	p.old.want("right after the pause", "hide")
	p.pass(router.PauseTimeout())
	if p.old.Addresses[vip].lingers() {
		t.Error("the linger continues without connections")
	}
}

func TestLongLingerIsRefusedWithTheLastRelease(t *testing.T) {
	for _, old := range []bool{false, true} {
		p := newPair(t, time.Hour, time.Minute)
		p.successor.oldRelease = old
		order := peermsg.LingerOrder{ID: 1, Node: "lvs1", For: time.Hour}
		p.old.in.Orders = Orders{"edge": order}
		p.successor.in.Tried = true
		p.pass(2 * time.Second)
		router := &p.old.view.Routers[0]
		next := configtest.Pair("lvs1")
		next.VRRP[0].Linger = 2 * time.Minute
		configured, ordered := TooLong(p.old.view, next), CheckOrder(p.old.view, router, order)
		if (configured != nil) != old || (ordered != nil) != old || errors.Is(ordered, ErrUnconfirmed) {
			t.Errorf("with an old release (%v): in the config %v, with an order %v", old, configured, ordered)
		}
		order.For = 0
		if err := CheckOrder(p.old.view, router, order); err != nil {
			t.Errorf("cutting this node's connections needs no help, but: %v", err)
		}
	}
}

// Until the clients have heard the announcement, their packets still arrive at the node that's giving the VIP back.
func TestRelayOnOrderContinuesIntoAFailback(t *testing.T) {
	p := newPair(t, 0, 0)
	p.old.in.Orders = Orders{"edge": {ID: 1, Node: "lvs1", For: time.Hour}}
	p.pass(2 * time.Second)
	p.handOver()
	p.old.in.Orders = nil
	p.pass(time.Minute)
	p.old.want("after the order", "hide")
	p.old.become(desired.Role{State: vrrp.Master, Reason: vrrp.ReasonPreempted})
	p.successor.hear(p.old)
	p.successor.want("while it still holds the VIP", "relay")
}
