package vrrp_test

import (
	"context"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// gated is a host whose firewall can refuse all sent adverts, apart from those with Outgoing.Via.
type gated struct {
	*vrrptest.Host
	closed   atomic.Bool
	bypassed atomic.Int32
}

func (h *gated) Open(ifname string) (vrrp.Port, error) {
	p, err := h.Host.Open(ifname)
	return gatedPort{Port: p, host: h}, err
}

// closeFor closes the firewall for some time, and returns how many adverts have bypassed it.
func (h *gated) closeFor(d time.Duration) int32 {
	h.closed.Store(true)
	time.Sleep(d)
	h.closed.Store(false)
	return h.bypassed.Swap(0)
}

type gatedPort struct {
	vrrp.Port
	host *gated
}

func (p gatedPort) Send(source netip.Addr, messages [][]byte) (int, error) {
	if p.host.closed.Load() {
		return 0, vrrp.ErrFirewall
	}
	return p.Port.Send(source, messages)
}

func (p gatedPort) SendTo(source netip.Addr, messages []vrrp.Outgoing) (int, error) {
	switch {
	case messages[0].Via != "":
		p.host.bypassed.Add(1)
	case p.host.closed.Load():
		return 0, vrrp.ErrFirewall
	}
	return p.Port.SendTo(source, messages[:1])
}

// withGatedMaster runs a test once a router has become master on a gated host.
func withGatedMaster(t *testing.T, cfg vrrp.RouterConfig, test func(*gated, *vrrp.Speaker)) {
	inBubble(t, func(w *world) {
		host := &gated{Host: w.lan.Host("a", "eth0", alpha)}
		speaker := vrrp.NewSpeaker(host, ignoreTransition, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- speaker.Run(ctx) }()
		speaker.Set([]vrrp.RouterConfig{cfg}, nil)
		time.Sleep(time.Minute)
		test(host, speaker)
		cancel()
		<-ended
	})
}

func TestMasterBypassesItsFirewallForOneSecond(t *testing.T) {
	tests := map[string]struct {
		change func(*vrrp.RouterConfig)
		want   int32
	}{
		"100 ms":        {func(c *vrrp.RouterConfig) { c.Interval = 100 * time.Millisecond }, 10},
		"1 s":           {func(c *vrrp.RouterConfig) { c.Interval = time.Second }, 1},
		"obey_firewall": {func(c *vrrp.RouterConfig) { c.ObeyFirewall = true }, 0},
		"peers":         {func(c *vrrp.RouterConfig) { c.Peers = []netip.Addr{alpha, beta} }, 0},
	}
	for name, test := range tests {
		cfg := config(200)
		test.change(&cfg)
		withGatedMaster(t, cfg, func(host *gated, _ *vrrp.Speaker) {
			for round := range 2 {
				if got := host.closeFor(time.Minute); got != test.want {
					t.Errorf("%s: %d adverts have bypassed the firewall in round %d, want %d",
						name, got, round, test.want)
				}
				time.Sleep(2 * time.Second)
			}
		})
	}
}

func TestNewMasterDoesNotBypassItsFirewall(t *testing.T) {
	withGatedMaster(t, config(200), func(host *gated, speaker *vrrp.Speaker) {
		speaker.Link("eth0", false)
		time.Sleep(time.Minute)
		host.closed.Store(true)
		speaker.Link("eth0", true)
		if got := host.closeFor(time.Minute); got > 0 {
			t.Errorf("%d adverts have bypassed the firewall", got)
		}
	})
}

func TestFirewallThatKeepsDroppingSomeAdvertsIsBypassedOnce(t *testing.T) {
	cfg := config(200)
	cfg.Interval = 100 * time.Millisecond
	withGatedMaster(t, cfg, func(host *gated, _ *vrrp.Speaker) {
		var bypassed int32
		for range 100 {
			bypassed += host.closeFor(3 * cfg.Interval)
			time.Sleep(2 * cfg.Interval)
		}
		if bypassed != 10 {
			t.Errorf("%d adverts have bypassed the firewall, want 10", bypassed)
		}
	})
}
