package vrrp_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// walled is a host whose firewall can drop received adverts. Its ports can receive them before that.
type walled struct {
	*vrrptest.Host
	drops atomic.Bool
	early atomic.Bool // its port listens before the firewall
}

func (h *walled) Open(ifname string) (vrrp.Port, error) {
	p, err := h.Host.Open(ifname)
	return &walledPort{Port: p, host: h}, err
}

type walledPort struct {
	vrrp.Port
	host *walled
}

func (p *walledPort) ListenEarly(vrids vrrp.VRIDs) error {
	wantsAny := vrids != vrrp.VRIDs{}
	p.host.early.Store(wantsAny)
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
	if !p.host.early.Load() {
		n = 0
	}
	return n, err
}

// startWalledNode starts node b, which has the address beta.
func (w *world) startWalledNode() (*node, *walled) {
	host := &walled{Host: w.lan.Host("b", "eth0", beta)}
	return w.startSpeakerWith(host, host.Host, ignoreTransition), host
}

func TestBackupHearsItsMasterThroughAClosedFirewall(t *testing.T) {
	for obeys, want := range map[bool]vrrp.State{false: vrrp.Backup, true: vrrp.Master} {
		inBubble(t, func(w *world) {
			w.startNode("a", alpha).setRouters(config(255))
			b, host := w.startWalledNode()
			cfg := config(100)
			cfg.ObeyFirewall = obeys
			b.setRouters(cfg)
			time.Sleep(2500 * time.Millisecond)
			host.drops.Store(true)
			host.Starve(true) // so that the dropped advert does not wake the Speaker
			time.Sleep(1200 * time.Millisecond)
			if listens := host.early.Load(); listens == obeys {
				w.Errorf("ObeyFirewall is %v, and it listens before the firewall: %v", obeys, listens)
			}
			host.Starve(false)
			time.Sleep(5 * time.Second)
			w.wantRoles(want, b)
		})
	}
}

func TestListeningEarlyBesideARouterThatNeverRan(t *testing.T) {
	inBubble(t, func(w *world) {
		b, host := w.startWalledNode()
		waiting := dualStack(100, 100) // the node has no IPv6 address
		running := owner(52)
		running.Name = "running"
		b.Set(append(waiting, running), nil)
		synctest.Wait()
		if !host.early.Load() {
			w.Error("it does not listen before the firewall")
		}
	})
}

func TestFirewallIsReportedAfterASecondOfDrops(t *testing.T) {
	inBubble(t, func(w *world) {
		b, host := w.startWalledNode()
		host.drops.Store(true)
		b.setRouters(config(100))
		advertAfter := func(gap time.Duration, wantReport bool) {
			w.Helper()
			time.Sleep(gap)
			w.injectAdvert(alpha, 255, time.Second, vip)
			if got := b.status().Blocked.In; got != wantReport {
				w.Errorf("reported: %v, want %v", got, wantReport)
			}
		}
		advertAfter(time.Second, false)
		advertAfter(10*time.Second, false) // nothing was dropped during the silence
		advertAfter(time.Second, true)
		b.wantLogged("the firewall of this host drops adverts", 1)
	})
}

func TestFirewallThatDropsSentAdvertsIsLoggedOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.host.FailSends(vrrp.ErrFirewall)
		a.setRouters(config(255))
		time.Sleep(5 * time.Second)
		a.wantLogged("the firewall of this host drops adverts", 1)
	})
}

func TestOnlyNewsFromBeforeTheFirewallIsCounted(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(100))
		synctest.Wait()
		p := vrrp.Packet{VRID: 51, Priority: 250, Interval: time.Second, Addresses: []netip.Addr{vip}}
		advert, err := p.Append(nil, beta, vrrp.Group)
		if err != nil {
			w.Fatal(err)
		}
		passed := vrrp.Datagram{Source: beta, Destination: vrrp.Group, TTL: 255, Payload: advert}
		duplicate := passed
		duplicate.Early = true
		invalid := duplicate
		invalid.TTL = 1
		for _, d := range []vrrp.Datagram{invalid, passed, duplicate} {
			w.lan.Inject(d)
		}
		synctest.Wait()
		if got := a.status(); got.Received != 1 || len(got.Dropped) > 0 {
			w.Errorf("received %d, dropped %v, want only one received", got.Received, got.Dropped)
		}
	})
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

func owner(vrid uint8) vrrp.RouterConfig {
	cfg := config(255)
	cfg.VRID = vrid
	return cfg
}
