package vrrp_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// pausableHost records whether its port is paused.
type pausableHost struct {
	*vrrptest.Host
	paused atomic.Bool
}

func (h *pausableHost) Open(ifname string) (vrrp.Port, error) {
	p, err := h.Host.Open(ifname)
	return pausablePort{p, h}, err
}

type pausablePort struct {
	vrrp.Port
	host *pausableHost
}

func (p pausablePort) ListenEarly(vrrp.VRIDs) error {
	p.host.paused.Store(false)
	return nil
}

func (p pausablePort) PauseEarly() error {
	p.host.paused.Store(true)
	return nil
}

func TestPortPausesOnlyForMastersAndObeyFirewall(t *testing.T) {
	inBubble(t, func(w *world) {
		host := &pausableHost{Host: w.lan.Host("worse", "eth0", beta)}
		worse := vrrp.NewSpeaker(host, ignoreTransition, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- worse.Run(ctx) }()
		wantPaused := func(who string, want bool) {
			time.Sleep(5 * time.Second)
			if got := host.paused.Load(); got != want {
				t.Errorf("%s: paused = %v, want %v", who, got, want)
			}
		}

		cfg := config(100)
		worse.Set([]vrrp.RouterConfig{cfg}, nil)
		wantPaused("a new master", false)
		worse.PauseEarly(true)
		wantPaused("a master after the request", true)
		lesser := w.startNode("lesser", beta.Next())
		asMaster := map[string]vrrp.Resume{"edge": {State: vrrp.Master, Silent: time.Second}}
		lesser.Set([]vrrp.RouterConfig{config(50)}, asMaster)
		wantPaused("a master that has won against another", true)
		w.startNode("better", alpha).Set([]vrrp.RouterConfig{config(200)}, nil)
		wantPaused("a former master", false)
		worse.PauseEarly(true)
		wantPaused("a backup after the request", false)
		cfg.ObeyFirewall = true
		worse.Set([]vrrp.RouterConfig{cfg}, nil)
		wantPaused("a backup that obeys the firewall", true)

		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		w.discardEvents()
	})
}

// Without a firewall, rp_filter can drop adverts. Nothing else would end two masters at the end of a partition.
func TestMasterDoesNotPauseIfItsHostHasDroppedAdverts(t *testing.T) {
	inBubble(t, func(w *world) {
		host := &walled{Host: w.lan.Host("worse", "eth0", beta)}
		host.drops.Store(true)
		var isMaster atomic.Bool
		record := func(tr vrrp.Transition) { isMaster.Store(tr.To == vrrp.Master) }
		worse := vrrp.NewSpeaker(host, record, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- worse.Run(ctx) }()
		wantMaster := func(when string, want bool) {
			time.Sleep(10 * time.Second)
			if got := isMaster.Load(); got != want {
				t.Errorf("%s: master = %v, want %v", when, got, want)
			}
		}

		better := w.startNode("better", alpha)
		better.setRouters(config(200))
		worse.Set([]vrrp.RouterConfig{config(100)}, nil)
		wantMaster("at the start", false)
		better.Link("eth0", false)
		wantMaster("alone", true)
		worse.PauseEarly(true)
		better.Link("eth0", true)
		wantMaster("after the return of the better node", false)

		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		w.discardEvents()
	})
}
