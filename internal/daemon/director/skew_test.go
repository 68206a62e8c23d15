package director

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// noTime is much shorter than the skew time of 0.6 s.
const noTime = 20 * time.Millisecond

var drainFile = config.Tracker{Kind: config.TrackFile, Subject: "/drain", Check: scripted.Check}

// proxyPair is a pair without preemption, whose nodes track a proxy and a file.
type proxyPair struct{ *pairOfNodes }

func startProxies(t *testing.T, keep bool, change func(*testNode)) proxyPair {
	p := proxyPair{bootPair(t, proxyNode(keep, change))}
	for _, name := range []string{"lvs1", "lvs2"} {
		settle(time.Second)
		p.startProxy(name)
	}
	settle(3 * election)
	p.wantOnlyMaster("at the start", "lvs1")
	return p
}

func proxyNode(keep bool, change func(*testNode)) func(*testNode) {
	return func(n *testNode) {
		if change != nil {
			change(n)
		}
		n.config.Services = nil
		for i := range n.config.VRRP {
			v := &n.config.VRRP[i]
			v.Track, v.KeepIfAllDown, v.Preempt = []config.Tracker{listening, drainFile}, keep, false
		}
	}
}

func (p proxyPair) startProxy(name string) {
	p.nodes[name].sendVerdict(drainFile.Target(), healthcheck.Up)
	p.nodes[name].sendVerdict(listening.Target(), healthcheck.Up)
}

func (p proxyPair) killProxy(name string) {
	p.nodes[name].sendVerdict(listening.Target(), healthcheck.Down)
}

func (p proxyPair) wantOnlyMaster(when, want string) {
	p.Helper()
	for name, n := range p.nodes {
		for _, router := range n.config.VRRP {
			if state := n.stateOf(router.Name); (state == vrrp.Master) != (name == want) {
				p.Errorf("%s, %s is %v", when, name, state)
			}
		}
	}
}

func bothWays(t *testing.T, test func(t *testing.T, keep bool)) {
	for _, keep := range []bool{false, true} {
		t.Run(fmt.Sprint("keep_if_all_down=", keep), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, keep) })
		})
	}
}

func TestOnlyBackupReplacesAFailedMasterImmediately(t *testing.T) {
	bothWays(t, func(t *testing.T, keep bool) {
		p := startProxies(t, keep, nil)
		defer p.end()
		for range 3 {
			for _, name := range []string{"lvs1", "lvs2"} {
				p.killProxy(name)
				settle(noTime)
				p.wantOnlyMaster("after the failure of "+name, peerOf[name])
				settle(time.Second)
				p.startProxy(name)
				settle(3 * election)
				p.wantOnlyMaster("after its recovery", peerOf[name])
			}
		}
	})
}

func TestSyncGroupReplacesAFailedMasterImmediately(t *testing.T) {
	bothWays(t, func(t *testing.T, keep bool) {
		p := startProxies(t, keep, func(n *testNode) {
			second := n.config.VRRP[0]
			second.Name, second.RouterID = "inside", 52
			second.Addresses = []netip.Prefix{netip.MustParsePrefix("192.0.2.101/24")}
			n.config.VRRP = append(n.config.VRRP, second)
			n.config.VRRP[0].Group, n.config.VRRP[1].Group = "both", "both"
			n.config.SyncGroups = []config.SyncGroup{{Name: "both", Members: []string{"edge", "inside"}}}
		})
		defer p.end()
		p.killProxy("lvs1")
		settle(noTime)
		p.wantOnlyMaster("after the failure", "lvs2")
	})
}

func TestSkewTimeStaysWhereItHasAPurpose(t *testing.T) {
	testenv.Simulation(t)
	kill := func(p proxyPair) { p.killProxy("lvs1") }
	tests := map[string]struct {
		change func(*testNode)
		event  func(proxyPair)
	}{
		"a third node in the config": {func(n *testNode) { n.config.VRRP[0].Priorities.ByNode["lvs3"] = 50 }, kill},
		"nodes without names": {
			func(n *testNode) { n.config.VRRP[0].Priorities = config.Priorities{All: n.config.VRRP[0].Priority} }, kill,
		},
		"a third node that's being added": {nil, func(p proxyPair) {
			p.add("lvs3", netip.MustParseAddr("192.0.2.9"), proxyNode(false, func(n *testNode) {
				n.config.VRRP[0].Priorities.ByNode["lvs3"], n.config.VRRP[0].Priority = 50, 50
			}))
			settle(election)
			kill(p)
		}},
		"a master without messages, like keepalived": {func(n *testNode) {
			if n.config.Node == "lvs1" {
				n.peers = wireEnd{newWire(), configtest.VIP.Prefix.Addr()}
			}
		}, kill},
		"a script that takes a disk": {withMasterScript(0), kill},
		"a file tracker":             {nil, func(p proxyPair) { p.nodes["lvs1"].sendVerdict(drainFile.Target(), healthcheck.Down) }},
		"maintenance": {nil, func(p proxyPair) {
			go func() {
				_, _ = p.nodes["lvs1"].director.backend.Maintenance(p.Context(), api.MaintenanceRequest{On: true})
			}()
		}},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			bothWays(t, func(t *testing.T, keep bool) {
				p := startProxies(t, keep, c.change)
				defer p.end()
				c.event(p)
				settle(500 * time.Millisecond)
				if state := p.nodes["lvs2"].stateOf("edge"); state != vrrp.Backup {
					t.Errorf("within the skew time, lvs2 is %v", state)
				}
				settle(500 * time.Millisecond)
				p.wantOnlyMaster("after the skew time", "lvs2")
			})
		})
	}
}

func TestProxiesThatRestartTogetherLeaveOneMaster(t *testing.T) {
	for _, gap := range []time.Duration{0, time.Millisecond, 100 * time.Millisecond} {
		bothWays(t, func(t *testing.T, keep bool) {
			p := startProxies(t, keep, nil)
			defer p.end()
			p.killProxy("lvs1")
			settle(gap)
			p.killProxy("lvs2")
			settle(time.Second)
			if keep && p.nodes["lvs1"].holdsVIP() == p.nodes["lvs2"].holdsVIP() {
				t.Errorf("with a gap of %s, not exactly one node holds the VIP", gap)
			}
			p.startProxy("lvs1")
			settle(gap)
			p.startProxy("lvs2")
			settle(3 * election)
			if p.nodes["lvs1"].holdsVIP() == p.nodes["lvs2"].holdsVIP() {
				t.Errorf("after a restart with a gap of %s, not exactly one node holds the VIP", gap)
			}
		})
	}
}
