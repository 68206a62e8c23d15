package director

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// startThreeNodes starts lvs1 as the master and two backups, all with a tracked server that's up. The chat receives
// the verdict hook of lvs3, which has the lowest priority.
func startThreeNodes(t *testing.T, interval time.Duration) (*pairOfNodes, *chat) {
	prepare := func(n *testNode) {
		v := &n.config.VRRP[0]
		v.Priorities.ByNode["lvs3"] = 50
		v.Priority = v.Priorities.For(n.config.Node)
		v.Interval = interval
		v.Track = []config.Tracker{checked}
		v.Notify = allHooks()
		v.Notify.On = map[string]config.NotifyHook{"verdict": {Command: []string{"/verdict"}}}
		n.config.Services = nil
	}
	p := bootPair(t, prepare)
	hook := new(chat)
	p.add("lvs3", netip.MustParseAddr("192.0.2.3"), func(n *testNode) {
		prepare(n)
		n.answer = hook.receive
	})
	settle(time.Second)
	for _, n := range p.nodes {
		n.sendVerdict(checked.Target(), healthcheck.Up)
	}
	settle(time.Minute)
	return p, hook
}

// This test must not ask lvs3 for its status, because that would refresh what it knows about the master.
func TestThirdNodeNoticesANewMaster(t *testing.T) {
	testenv.Simulation(t)
	serverDies := func(p *pairOfNodes) { p.nodes["lvs1"].sendVerdict(checked.Target(), healthcheck.Down) }
	events := map[string]func(*pairOfNodes){
		"the master's server dies": serverDies,
		"the master crashes":       func(p *pairOfNodes) { p.kill("lvs1") },
		"a handover, and then the server stops": func(p *pairOfNodes) {
			p.nodes["lvs1"].beginFailover()
			settle(10 * time.Second)
			serverDies(p)
		},
	}
	for name, event := range events {
		for _, interval := range []time.Duration{100 * time.Millisecond, time.Second} {
			t.Run(name+"/"+interval.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p, hook := startThreeNodes(t, interval)
					defer p.end()
					if shown := p.nodes["lvs3"].verdict.Load().(string); !strings.HasPrefix(shown, "OK: lvs1 ") {
						t.Fatalf("at first, systemd shows %q", shown)
					}

					event(p)
					settle(time.Minute)

					if !p.nodes["lvs2"].holdsVIP() {
						t.Fatal("lvs2 didn't take over")
					}
					if shown := p.nodes["lvs3"].verdict.Load().(string); !strings.HasPrefix(shown, "OK: lvs2 ") {
						t.Errorf("systemd shows %q", shown)
					}
					var heard []netip.Addr
					p.nodes["lvs3"].onLoop(func() { heard = p.nodes["lvs3"].director.peerTable.Masters() })
					if !slices.Contains(heard, netip.MustParseAddr(addressOf["lvs2"])) {
						t.Errorf("lvs2 is missing from the senders of adverts: %v", heard)
					}
					hook.want(t, "the move", "") // the cluster is still OK
					p.nodes["lvs2"].sendVerdict(checked.Target(), healthcheck.Down)
					hook.want(t, "the second failure", "Not redundant: lvs3 serves.*")
				})
			})
		}
	}
}
