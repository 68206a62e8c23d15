package director

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// sendPool sends the same verdict for both real servers.
func (n *testNode) sendPool(status healthcheck.Status) {
	n.sendVerdict(configtest.Web1, status)
	n.sendVerdict(configtest.Web2, status)
}

// interruptLink takes the link of a node down until the other one is master, and calls a function before it returns.
func (n *testNode) interruptLink(meanwhile func()) {
	n.director.watchKernel(netif.Event{Kind: netif.LinkDown, Link: netif.Link{Name: "eth0"}})
	settle(2 * election)
	meanwhile()
	settle(2 * time.Second)
	n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth0")})
	settle(3 * election)
}

func TestPreferredNodePreemptsOnlyWhenItCanServe(t *testing.T) {
	tests := map[string]struct {
		other    healthcheck.Status // the real servers, as the other node sees them
		then     func(p *pairOfNodes)
		preempts bool // before the function then
	}{
		"its servers return": {
			other: healthcheck.Up,
			then:  func(p *pairOfNodes) { p.nodes["lvs1"].sendPool(healthcheck.Up) },
		},
		"the master dies":      {other: healthcheck.Up, then: func(p *pairOfNodes) { p.kill("lvs2") }},
		"both reach no server": {other: healthcheck.Down, then: func(*pairOfNodes) {}, preempts: true},
	}
	for name, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			p := startPair(t)
			defer p.end()
			one := p.nodes["lvs1"]
			one.interruptLink(func() {
				one.sendPool(healthcheck.Down)
				p.nodes["lvs2"].sendPool(test.other)
			})
			if one.holdsVIP() != test.preempts {
				t.Errorf("%s: with an empty pool, lvs1 has the address: %v", name, one.holdsVIP())
			}
			test.then(p)
			settle(2 * election)
			if !one.holdsVIP() {
				t.Errorf("%s: lvs1 does not take over", name)
			}
		})
	}
}

func TestFailbackOnThePreferredNodeDoesNotWaitForPreemption(t *testing.T) {
	tests := map[string]func(*testNode){
		"preempt_delay":   func(n *testNode) { n.config.VRRP[0].PreemptDelay = time.Hour },
		"preempt = false": func(n *testNode) { n.config.VRRP[0].Preempt = false },
	}
	for name, prepare := range tests {
		synctest.Test(t, func(t *testing.T) {
			p := startPairWith(t, prepare)
			defer p.end()
			one, two := p.nodes["lvs1"], p.nodes["lvs2"]
			one.interruptLink(func() {
				one.sendPool(healthcheck.Up)
				two.sendPool(healthcheck.Up)
			})
			if one.holdsVIP() {
				t.Fatalf("%s: lvs1 has preempted", name)
			}
			result, err := one.director.backend.Failback(t.Context(), api.FailbackRequest{})
			testenv.Must(t, err)
			settle(2 * election)
			for _, n := range []*testNode{one, two} {
				s, err := n.director.backend.Status(t.Context())
				testenv.Must(t, err)
				if s.Routers[0].SplitBrains > 0 {
					t.Errorf("%s: %s has seen two masters", name, s.Node)
				}
			}
			if !result.Done || !one.holdsVIP() || two.holdsVIP() {
				t.Errorf("%s: %+v; lvs1 has the address: %v, lvs2: %v", name, result, one.holdsVIP(), two.holdsVIP())
			}
		})
	}
}

func TestFailbackOnThePreferredNodeWaitsForASlowElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = 10 * time.Second
		segment := &applytest.Segment{}
		p := startPairWith(t, func(n *testNode) {
			n.host.Segment = segment
			n.config.Services = nil
			n.config.VRRP[0].Interval = interval
		})
		defer p.end()
		settle(4 * interval)
		one := p.nodes["lvs1"].director.backend
		if result, err := one.Failover(t.Context(), api.FailoverRequest{}); err != nil || !result.Done {
			t.Fatalf("failover: %+v, %v", result, err)
		}
		settle(time.Second)
		if result, err := one.Failback(t.Context(), api.FailbackRequest{}); err != nil || !result.Done {
			t.Errorf("%+v, %v", result, err)
		}
	})
}

func TestReturningNodeWaitsOnlyForALivingMastersMessage(t *testing.T) {
	testenv.Simulation(t)
	const takeover = 400 * time.Millisecond
	returns := map[string]func(*pairOfNodes){
		"a start": func(p *pairOfNodes) {
			old := p.nodes["lvs1"]
			old.end()
			settle(election)
			p.nodes["lvs1"] = newNode(p.T, old.config, old.network, applytest.NewHost())
			p.nodes["lvs1"].peers = old.peers
			p.start("lvs1")
		},
		"a link fault": func(p *pairOfNodes) {
			n := p.nodes["lvs1"]
			n.director.watchKernel(netif.Event{Kind: netif.LinkDown, Link: netif.Link{Name: "eth0"}})
			settle(time.Second)
			n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth0")})
		},
	}
	events := map[string]struct {
		do     func(*pairOfNodes)
		within time.Duration
	}{
		"the message arrives": {func(p *pairOfNodes) { p.wire.setCut(false) }, peermsg.Every + takeover},
		"it never arrives":    {func(*pairOfNodes) {}, policy.MessageTimeout},
		"the master dies":     {func(p *pairOfNodes) { p.kill("lvs2") }, takeover},
		"the master resigns":  {func(p *pairOfNodes) { p.nodes["lvs2"].end() }, 0},
	}
	for after, returnTo := range returns {
		for name, event := range events {
			synctest.Test(t, func(t *testing.T) {
				p := startPairWith(t, func(n *testNode) {
					n.config.Services = nil
					n.config.VRRP[0].Interval = 100 * time.Millisecond
					n.config.VRRP[0].Linger = time.Minute
				})
				defer p.end()
				p.wire.setCut(true)
				returnTo(p)
				one := p.nodes["lvs1"]
				settle(1500 * time.Millisecond)
				if one.holdsVIP() {
					t.Fatalf("after %s, lvs1 preempts without a message", after)
				}
				event.do(p)
				settle(event.within)
				if !one.holdsVIP() {
					t.Errorf("after %s, %s: lvs1 does not take over within %v", after, name, event.within)
				}
			})
		}
	}
}
