package director

import (
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// setDefaultRoute gives a host an IPv4 default route through an interface, or none if the name is empty.
func (n *testNode) setDefaultRoute(ifname string) {
	n.host.Mu.Lock()
	defer n.host.Mu.Unlock()
	n.host.Route = func(to netip.Addr) (netif.Route, error) {
		if ifname == "" || to.Is6() {
			return netif.Route{}, syscall.ENETUNREACH
		}
		return netif.Route{Gateway: netip.MustParseAddr("192.0.2.254"), Interface: ifname}, nil
	}
}

// routedPair returns a running pair whose nodes both have a default route through an interface. lvs1 is master.
func routedPair(t *testing.T, ifname string, change func(*config.VRRP)) (p *pairOfNodes, one, two *testNode) {
	p = uplinkedPair(t, change)
	one, two = p.nodes["lvs1"], p.nodes["lvs2"]
	one.setDefaultRoute(ifname)
	two.setDefaultRoute(ifname)
	settle(2 * routeEvery)
	return p, one, two
}

// routeLoss is how long it takes at most for a lost default route to move the VIP.
const routeLoss = routeEvery + routeTimeout + masterLead + election

func TestMasterThatLosesItsDefaultRouteGivesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, one, _ := routedPair(t, "eth0", func(v *config.VRRP) { v.Preempt = false })
		defer p.end()
		one.setDefaultRoute("")
		settle(routeLoss)
		p.wantMaster("without the route", "lvs2")
		p.wantVerdicts("without the route", map[string]string{"lvs1": "Not redundant", "lvs2": "Not redundant"})
	})
}

func TestNewDirectorKnowsThatTheDefaultRouteIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, one, _ := routedPair(t, "eth0", nil)
		defer p.end()
		one.setDefaultRoute("")
		settle(routeLoss)
		one.killDirector()
		_ = one.endDirector()
		one.startDirector()
		one.reportLinks()
		p.wantStableRoles("after the restart")
		one.setDefaultRoute("eth0")
		settle(2 * time.Minute) // it also waits for its first health checks
		p.wantMaster("with the route back", "lvs1")
	})
}

func TestHarmlessRouteChangesMoveNothing(t *testing.T) {
	tests := map[string]struct {
		ifname string
		change func(*testNode)
	}{
		"never had one":          {"", func(*testNode) {}},
		"a management route":     {"eth9", func(n *testNode) { n.setDefaultRoute("") }},
		"a second route is left": {"eth0", func(n *testNode) { n.setDefaultRoute("eth9") }},
		"renewals": {"eth0", func(n *testNode) {
			for range 20 {
				n.setDefaultRoute("")
				settle(routeTimeout - time.Second)
				n.setDefaultRoute("eth0")
				settle(time.Second)
			}
		}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, one, _ := routedPair(t, test.ifname, nil)
				defer p.end()
				_, before := one.role()
				test.change(one)
				settle(time.Minute)
				if state, since := one.role(); !since.Equal(before) {
					t.Errorf("the master's role has changed, and is now %v", state)
				}
			})
		})
	}
}

func TestDefaultRouteThatFollowsTheVIPIsNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, one, _ := routedPair(t, "eth0", func(v *config.VRRP) { v.Notify = &config.Notify{} })
		defer p.end()
		settle(2 * followTimeout)
		one.setUplinkExists(false)
		settle(2 * election)
		p.wantMaster("without eth1", "lvs2")
		one.setDefaultRoute("") // as a hook would
		one.setUplinkExists(true)
		settle(time.Minute)
		p.wantMaster("with eth1", "lvs1")
	})
}

func TestBackupWithoutADefaultRouteStillReplacesADeadProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startProxies(t, true /* keep */, nil)
		defer p.end()
		two := p.nodes["lvs2"]
		two.setDefaultRoute("eth0")
		settle(2 * routeEvery)
		two.setDefaultRoute("")
		settle(time.Minute)
		p.killProxy("lvs1")
		settle(2 * election)
		p.wantOnlyMaster("without the proxy of lvs1", "lvs2")
		p.wantStableRoles("afterwards")
	})
}

func TestDefaultRouteThatBothNodesLoseMovesNothing(t *testing.T) {
	for _, first := range []string{"lvs1", "lvs2"} {
		synctest.Test(t, func(t *testing.T) {
			p, one, two := routedPair(t, "eth0", nil)
			defer p.end()
			order := []*testNode{one, two}
			if first == "lvs2" {
				order = []*testNode{two, one}
			}
			_, before := one.role()
			for _, ifname := range []string{"", "eth0"} {
				order[0].setDefaultRoute(ifname)
				settle(routeEvery)
				order[1].setDefaultRoute(ifname)
				settle(2 * time.Minute)
				if state, since := one.role(); !since.Equal(before) {
					t.Fatalf("with the route through %q on %s first, lvs1 has become %v", ifname, first, state)
				}
			}
		})
	}
}
