package director

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/linux/netif"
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
			result, err := one.director.backend.Failback(t.Context())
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
