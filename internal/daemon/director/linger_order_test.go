package director

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/pairsync"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// startKeyedProxies starts a pair of proxies with a pair key and the given linger in their config.
func startKeyedProxies(t *testing.T, configured time.Duration) switchedPair {
	segment := &applytest.Segment{}
	p := bootPair(t, func(n *testNode) {
		n.config.Services = nil
		n.config.VRRP[0].Linger = configured
		n.host.Segment = segment
	})
	for _, n := range p.nodes {
		n.reportMAC()
		p.lines.setKeys(addressOf[n.config.Node], pairKey)
	}
	settle(3 * election)
	return switchedPair{pairOfNodes: p}
}

func lingerOf(d time.Duration) *api.Milliseconds { return new(api.MillisecondsOf(d)) }

func (p switchedPair) status(name string) api.Status {
	s, err := p.nodes[name].director.backend.Status(p.Context())
	testenv.Must(p.T, err)
	return s
}

// wantConnection checks whether the connection from connect is still open on a node, and relayed by the other one.
func (p switchedPair) wantConnection(when, name string, want bool) {
	p.Helper()
	host := p.nodes[name].host
	host.Mu.Lock()
	open := len(host.Sockets) > 0
	host.Mu.Unlock()
	relayed := len(p.status(peerOf[name]).Relays) > 0
	if open != want || relayed != want {
		events, _ := p.nodes[name].events(0)
		p.Fatalf("%s, the connection is open: %v, relayed: %v; want %v; events: %q", when, open, relayed, want, events)
	}
}

func TestLingerOfACommandReplacesTheConfiguredOne(t *testing.T) {
	testenv.Simulation(t)
	failback := func(on string) func(switchedPair, *api.Milliseconds) {
		return func(p switchedPair, linger *api.Milliseconds) {
			p.wantDone(p.nodes[on].director.backend.Failback(p.Context(), api.FailbackRequest{Linger: linger}))
		}
	}
	maintenance := func(on string) func(switchedPair, *api.Milliseconds) {
		return func(p switchedPair, linger *api.Milliseconds) {
			if r := p.nodes[on].maintain(api.MaintenanceRequest{On: true, Node: "lvs1", Linger: linger}); !r.Done {
				p.Fatalf("no maintenance: %+v", r)
			}
		}
	}
	moves := map[string]struct {
		old string
		run func(switchedPair, *api.Milliseconds)
	}{
		"failover": {"lvs1", func(p switchedPair, linger *api.Milliseconds) {
			p.wantDone(p.nodes["lvs1"].director.backend.Failover(p.Context(), api.FailoverRequest{Linger: linger}))
		}},
		"failback on the master":        {"lvs2", failback("lvs2")},
		"failback on the backup":        {"lvs2", failback("lvs1")},
		"maintenance":                   {"lvs1", maintenance("lvs1")},
		"maintenance of the other node": {"lvs1", maintenance("lvs2")},
	}
	for name, move := range moves {
		const long = 12 * time.Second
		for configured, ordered := range map[time.Duration]time.Duration{0: long, time.Second: long, time.Hour: 0} {
			t.Run(name+", "+configured.String()+" in the config", func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p := startKeyedProxies(t, configured)
					defer p.end()
					if move.old == "lvs2" {
						p.failover()
						settle(time.Second)
					}
					p.connect(move.old)
					move.run(p, lingerOf(ordered))
					if ordered > 0 {
						settle(ordered - 3*time.Second)
						p.wantConnection("before the end", move.old, true)
						p.wantLinger(move.old)
						settle(2 * time.Second)
					}
					settle(2 * time.Second)
					p.wantConnection("after the end", move.old, false)
				})
			})
		}
	}
}

func TestLingerOfACommandIsForOneMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startKeyedProxies(t, 0)
		defer p.end()
		one := p.nodes["lvs1"]
		p.connect("lvs1")
		p.wantDone(one.director.backend.Failover(t.Context(), api.FailoverRequest{Linger: lingerOf(time.Hour)}))
		p.connect("lvs2")
		p.failback()
		settle(2 * time.Second)
		p.wantConnection("after a plain failback", "lvs2", false)
		p.failover()
		settle(2 * time.Second)
		p.wantConnection("after a plain failover", "lvs1", false)
	})
}

func TestMaintenanceShowsAndChangesARunningLinger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startKeyedProxies(t, 0)
		defer p.end()
		p.connect("lvs1")
		request := api.MaintenanceRequest{On: true, Node: "lvs1", Linger: lingerOf(time.Hour)}
		p.nodes["lvs2"].maintain(request)
		settle(pairsync.ExchangeInterval + time.Second)
		l := p.status("lvs2").Relays[0].Linger
		want := []api.LingerPort{{Port: 80, Connections: 1}}
		if l == nil || !slices.Equal(l.Ports, want) || l.Left < *lingerOf(time.Minute) {
			t.Errorf("lvs2 shows the linger %+v, want a connection on port 80 and most of an hour", l)
		}
		for _, n := range p.nodes {
			n.killDirector()
			n.startDirector()
			n.reportMAC()
		}
		settle(7 * time.Second)
		p.wantConnection("after both directors were replaced", "lvs1", true)
		request.Linger = lingerOf(0)
		p.nodes["lvs2"].maintain(request)
		settle(time.Second)
		p.wantConnection("after a linger of 0s", "lvs1", false)
	})
}

func TestLingerThatCannotWorkMovesNothing(t *testing.T) {
	for cause, prepare := range map[string]func(switchedPair){
		"no nftables":        func(p switchedPair) { p.nodes["lvs1"].host.NoLinger = errors.New("no nftables") },
		"the kernel on lvs2": func(p switchedPair) { p.nodes["lvs2"].host.NoLinger = errors.New("no nftables") },
		"hasn't confirmed":   func(p switchedPair) { p.wire.setMute(addressOf["lvs1"]) },
	} {
		synctest.Test(t, func(t *testing.T) {
			p := startKeyedProxies(t, 0)
			defer p.end()
			prepare(p)
			request := api.FailoverRequest{Linger: lingerOf(time.Minute)}
			_, err := p.nodes["lvs1"].director.backend.Failover(t.Context(), request)
			if err == nil || !strings.Contains(err.Error(), cause) {
				t.Errorf("got %v, want an error with %q", err, cause)
			}
			p.wantMaster("after the refusal", "lvs1")
		})
	}
}

func TestFailoverOnTheBackupIsForwardedToTheMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startKeyedProxies(t, 0)
		defer p.end()
		backup := p.nodes["lvs2"].director.backend
		alice := asUser(t.Context(), "alice")
		p.connect("lvs1")
		result, err := backup.Failover(alice, api.FailoverRequest{Linger: lingerOf(time.Hour)})
		p.wantDone(result, err)
		p.wantMaster("after the failover", "lvs2")
		p.wantConnection("after the failover", "lvs1", true)
		if result.Node != "lvs1" || result.By.User != "alice on lvs2" || len(result.Lingers) != 1 {
			t.Errorf("got %+v, want the result and linger of lvs1, by alice on lvs2", result)
		}

		for _, local := range []api.FailoverRequest{{Here: true}, {Shutdown: true}} {
			result, err = p.nodes["lvs1"].director.backend.Failover(alice, local)
			if err != nil || result.Refused == "" {
				t.Errorf("%+v on a backup: %+v, %v; want a refusal", local, result, err)
			}
		}
		p.wantMaster("after the backup has prepared for its shutdown", "lvs2")
	})
}
