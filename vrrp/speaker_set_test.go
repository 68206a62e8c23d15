package vrrp_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

func TestRouterThatComesBackWhileLeavingStartsAfterwards(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(255))
		w.discardEvents()
		a.Set(nil, nil)
		w.want("0s a sends 0", "0s a: master to leaving: removed from the configuration")
		a.setRouters(config(254))
		a.Standing("edge", 253, "")
		w.wantNoEvents()
		if got := a.status(); got.State != vrrp.Leaving || got.Priority != 255 {
			w.Errorf("%v, priority %d, want leaving with the previous 255", got.State, got.Priority)
		}
		time.Sleep(4 * time.Second)
		w.want("4s a: leaving to init: no successor heard", "4s a: init to backup: start")
	})
}

// A link that fails and returns in the same instant does not restart a removed router.
func TestRemovedRouterStaysRemoved(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(255))
		w.discardEvents()
		a.Set(nil, nil)
		a.Link("eth0", false)
		a.Link("eth0", true)
		time.Sleep(10 * time.Second)
		w.want("0s a sends 0", "0s a: master to leaving: removed from the configuration",
			"0s a: leaving to init: link down")
	})
}

func TestEachRemovedRouterFinishesItsOwnHandover(t *testing.T) {
	inBubble(t, func(w *world) {
		quick := config6(255)
		quick.Interval = 100 * time.Millisecond
		a := w.startGroupNode("a", alpha, alpha6)
		a.setRouters(config(255), quick)
		w.discardEvents()
		a.setRouters()
		w.discardEvents()
		time.Sleep(4 * time.Second)
		w.want("1.3s a edge6: leaving to init: no successor heard", "4s a edge: leaving to init: no successor heard")
	})
}

func TestWaitingRouterDoesNotStartWithAnInvalidConfiguration(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.Link("eth0", false)
		a.setRouters(config(100))
		a.setRouters(config(0))
		a.Link("eth0", true)
		w.wantNoEvents()
		a.wantProblem(`virtual router "edge": priority 0: must be 1..255`)
	})
}

func TestCallerMayReuseItsArguments(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		release := make(chan struct{})
		a.Call(func() { <-release })
		routers := []vrrp.RouterConfig{unicast(200)}
		resume := map[string]vrrp.Resume{"edge": {State: vrrp.Master, Silent: time.Second}}
		a.Set(routers, resume)
		clear(routers[0].Addresses)
		clear(routers[0].Peers)
		clear(routers)
		clear(resume)
		release <- struct{}{}
		w.wantTransitions("0s a: init to master: resumed after a crash")

		a.Call(func() { <-release })
		names := []string{"edge"}
		a.Handover(names)
		clear(names)
		release <- struct{}{}
		w.wantTransitions("0s a: master to leaving: handed over on request")
	})
}

func TestCallerMayChangeAStatus(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(unicast(200))
		clear(a.status().Addresses)
		clear(a.status().Peers)
		if got := a.status(); got.Addresses[0] != vip || got.Peers[0] != alpha {
			w.Errorf("the router now has the addresses %v and the peers %v", got.Addresses, got.Peers)
		}
	})
}

// The port of an interface is open while a router needs it, and receives only the VRIDs in
// use.
func TestPortsFollowTheRouters(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		second := config(100)
		second.Name = "second"
		second.VRID = 52
		wantListening := func(want51, want52 int) {
			w.Helper()
			synctest.Wait()
			got51 := a.host.Listening(51)
			got52 := a.host.Listening(52)
			if got51 != want51 || got52 != want52 {
				w.Errorf("ports that listen to VRIDs 51 and 52: %d and %d, want %d and %d",
					got51, got52, want51, want52)
			}
		}
		a.setRouters(config(100))
		wantListening(1, 0)
		a.setRouters(config(100), second)
		wantListening(1, 1)
		a.setRouters(second)
		wantListening(0, 1)
		a.Set(nil, nil)
		wantListening(0, 0)
		if got := a.host.OpenPorts(); got != 0 {
			w.Errorf("%d ports are open without a router, want none", got)
		}
		a.setRouters(config(100))
		wantListening(1, 0)
	})
}

// The same name with a different VRID is a different router.
func TestChangedVRIDHandsOver(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(255))
		w.discardEvents()
		cfg := config(255)
		cfg.VRID = 52
		a.setRouters(cfg)
		time.Sleep(4 * time.Second)
		w.want("0s a sends 0", "0s a: master to leaving: removed from the configuration",
			"4s a: leaving to init: no successor heard", "4s a sends 255", "4s a: init to master: address owner")
		if got := a.status().VRID; got != 52 {
			w.Errorf("VRID = %d, want 52", got)
		}
	})
}

// An invalid configuration only changes the reported problem.
func TestUnusableConfigurationChangesNothing(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(255))
		w.discardEvents()
		bad := config(255)
		bad.Interval = 0
		a.setRouters(bad)
		a.Standing("edge", 255, "")
		time.Sleep(time.Second)
		w.want("1s a sends 255")
		a.wantProblem(`virtual router "edge": interval 0s: must be a multiple of 10ms from 10ms to 40.95s`)
		a.setRouters(config(255))
		a.wantProblem("")
		w.wantNoEvents()
	})
}

func TestInvalidRouterRunsOnceCorrected(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		bad := config(255)
		bad.Priority = 0
		a.setRouters(bad)
		w.wantNoEvents()
		a.wantProblem(`virtual router "edge": priority 0: must be 1..255`)
		a.setRouters(config(255))
		w.want("0s a sends 255", "0s a: init to master: address owner")

		twin := config(255)
		twin.Name = "twin"
		a.setRouters(config(255), twin)
		w.wantNoEvents()
		twin.VRID = 52
		a.setRouters(config(255), twin)
		w.want("0s a sends 255", "0s a: init to master: address owner")
	})
}

func TestChangedAddressesAreAdvertised(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config(255))
		w.discardEvents()
		b.setRouters(config(100))
		cfg := config(255)
		cfg.Addresses = append(cfg.Addresses, vip.Next())
		w.discardEvents()
		a.setRouters(cfg)
		w.want("0s a sends 255")
		b.wantProblem("198.51.100.1 advertises different addresses")
		if got := len(a.status().Addresses); got != 2 {
			w.Errorf("%d addresses in the status, want 2", got)
		}
	})
}

func TestFailedReceiveReopensThePort(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(255))
		w.discardEvents()
		a.host.FailReceives(errors.New("network is down"))
		w.want("0s a: master to init: link down")
		a.wantProblem("receiving on eth0: network is down")
		a.host.FailReceives(nil)
		time.Sleep(time.Second)
		w.want("1s a sends 255", "1s a: init to master: address owner")
	})
}

// After a delay, the loop handles packets before timers: b must not take over although its
// timer expired 90 ms ago.
func TestPacketsAreHandledBeforeTimers(t *testing.T) {
	for range 20 { // which of the two comes first is a matter of chance
		inBubble(t, func(w *world) {
			a := w.startNode("a", alpha)
			a.setRouters(config(200))
			host := w.lan.Host("b", "eth0", beta)
			stallAsBackup := func(t vrrp.Transition) {
				w.note("b: %s to %s", t.From, t.To)
				if t.To == vrrp.Backup {
					time.Sleep(3700 * time.Millisecond)
				}
			}
			b := vrrp.NewSpeaker(host, stallAsBackup, slog.New(slog.DiscardHandler))
			ctx, cancel := context.WithCancel(context.Background())
			done := make(chan error)
			go func() { done <- b.Run(ctx) }()
			b.Set([]vrrp.RouterConfig{config(100)}, nil)
			time.Sleep(3710 * time.Millisecond)
			for _, line := range w.takeEvents() {
				if line == "3.7s b: backup to master" {
					w.Error("b took over from a master that it had heard")
				}
			}
			cancel()
			<-done
		})
	}
}
