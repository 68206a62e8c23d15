package vrrp_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// walled is a host whose firewall can drop received adverts. Its ports can receive them before that.
type walled struct {
	*vrrptest.Host
	drops atomic.Bool
}

func (h *walled) Open(ifname string) (vrrp.Port, error) {
	p, err := h.Host.Open(ifname)
	return &walledPort{Port: p, host: h}, err
}

type walledPort struct {
	vrrp.Port
	host  *walled
	early atomic.Bool
}

func (p *walledPort) ListenEarly(vrids vrrp.VRIDs) error {
	wantsAny := vrids != vrrp.VRIDs{}
	p.early.Store(wantsAny)
	return nil
}

func (p *walledPort) PauseEarly() error { return p.ListenEarly(vrrp.VRIDs{}) }

func (p *walledPort) Receive(into []vrrp.Datagram) (int, error) {
	n, err := p.Port.Receive(into)
	if !p.host.drops.Load() {
		return n, err
	}
	for i := range into[:n] {
		into[i].Early = true
	}
	if !p.early.Load() {
		n = 0
	}
	return n, err
}

// A report about the firewall must end even if no later advert can show the end.
func TestReportAboutTheFirewallEnds(t *testing.T) {
	const (
		sent     = "{In:false Out:true}"
		received = "{In:true Out:false}"
		nothing  = "{In:false Out:false}"
	)
	tests := []struct {
		name     string
		priority uint8 // the other router has 100
		begin    func(*walled)
		end      func(*walled, *vrrp.Speaker)
		want     string
	}{
		{
			name:     "the firewall accepts sent adverts again",
			priority: 200,
			begin:    func(h *walled) { h.FailSends(vrrp.ErrFirewall) },
			end:      func(h *walled, _ *vrrp.Speaker) { h.FailSends(nil) },
			want:     sent,
		},
		{
			name:     "the firewall accepts received adverts again",
			priority: 50,
			begin:    func(h *walled) { h.drops.Store(true) },
			end:      func(h *walled, _ *vrrp.Speaker) { h.drops.Store(false) },
			want:     received,
		},
		{
			name:     "a master that cannot send becomes backup",
			priority: 200,
			begin:    func(h *walled) { h.FailSends(vrrp.ErrFirewall) },
			end:      func(_ *walled, s *vrrp.Speaker) { s.Standing("edge", 50, "") },
			want:     sent,
		},
		{
			name:     "a master that cannot send loses its link",
			priority: 200,
			begin:    func(h *walled) { h.FailSends(vrrp.ErrFirewall) },
			end:      func(_ *walled, s *vrrp.Speaker) { s.Link("eth0", false) },
			want:     sent,
		},
		{
			name:     "the master falls silent",
			priority: 50,
			begin:    func(h *walled) { h.drops.Store(true) },
			want:     received,
		},
		{
			name:     "a master that cannot send is removed",
			priority: 200,
			begin:    func(h *walled) { h.FailSends(vrrp.ErrFirewall) },
			end:      func(_ *walled, s *vrrp.Speaker) { s.Set(nil, nil) },
			want:     sent,
		},
		{
			name:     "a backup that cannot receive is removed",
			priority: 50,
			begin:    func(h *walled) { h.drops.Store(true) },
			end:      func(_ *walled, s *vrrp.Speaker) { s.Set(nil, nil) },
			want:     received,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			inBubble(t, func(w *world) {
				host := &walled{Host: w.lan.Host("a", "eth0", alpha)}
				speaker := vrrp.NewSpeaker(host, ignoreTransition, slog.New(slog.DiscardHandler))
				var reports []string
				speaker.Blocked(func(router string, now vrrp.Blocked) {
					reports = append(reports, fmt.Sprintf("%+v", now))
				})
				ctx, cancel := context.WithCancel(context.Background())
				ended := make(chan error, 1)
				go func() { ended <- speaker.Run(ctx) }()
				speaker.Set([]vrrp.RouterConfig{config(test.priority)}, nil)
				other := w.startNode("b", beta)
				other.setRouters(config(100))
				time.Sleep(10 * time.Second)
				test.begin(host)
				time.Sleep(10 * time.Second)
				if test.end != nil {
					test.end(host, speaker)
				} else {
					other.crash()
				}
				time.Sleep(10 * time.Second)
				cancel()
				if err := <-ended; err != nil {
					t.Error(err)
				}
				if want := []string{test.want, nothing}; !slices.Equal(reports, want) {
					t.Errorf("reports %q, want %q", reports, want)
				}
			})
		})
	}
}
