package director

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

func emptyConfig() *config.Config {
	c := configtest.Pair("lvs1")
	c.VRRP, c.Services = nil, nil
	return c
}

// forwards reports whether a node has the address and its service.
func (n *testNode) forwards() bool {
	live, _ := n.host.Table(n.t.Context())
	hasService := len(live) == 1 && len(live[0].Dests) == 1
	return n.holdsVIP() && hasService
}

func (n *testNode) addresses() []netif.Address {
	all, _ := n.host.Addresses(n.t.Context())
	var out []netif.Address
	for _, p := range all {
		out = append(out, p.Address)
	}
	return out
}

// startForwardingPair returns lvs1 as master and lvs2 as backup, with one healthy server.
func startForwardingPair(t *testing.T) (one, two *testNode) {
	_, one, two = newTwoNodes(t)
	one.start()
	two.start()
	settle(time.Second)
	one.sendVerdict(configtest.Web1, "up")
	two.sendVerdict(configtest.Web1, "up")
	settle(2 * election)
	return one, two
}

// The services are removed at the end of the handover, not at the reload.
func TestRemovedRouterForwardsUntilItsSuccessorDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two := startForwardingPair(t)
		defer one.end()
		defer two.end()
		one.reload(emptyConfig())
		began := time.Now()
		handedOver := func() bool { return !one.holdsVIP() && two.forwards() }
		for !handedOver() {
			if !one.forwards() && !two.forwards() {
				t.Fatalf("%v after the reload no node forwards", time.Since(began))
			}
			if time.Since(began) > 2*election {
				t.Fatal("lvs1 keeps the address")
			}
			settle(time.Millisecond)
		}
		settle(2 * time.Second)
		if live, _ := one.host.Table(t.Context()); len(live) != 0 {
			t.Errorf("services left: %v", live)
		}
		var told []string
		for len(one.targets) > 0 {
			told = nil // only the last message counts
			received := <-one.targets
			for _, target := range received.Targets {
				told = append(told, target.ID)
			}
		}
		if len(told) != 0 {
			t.Errorf("the checker still has the targets %q", told)
		}
	})
}

// configOnEth1 returns configtest.Pair with its virtual router on a different interface.
func configOnEth1() *config.Config {
	c := configtest.Pair("lvs1")
	c.VRRP[0].Interface = "eth1"
	return c
}

// On the new interface, the node is not master yet.
func TestMovedRouterHandsOverWhereItWas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) { n.network = manyPorts{n.network} })
		defer n.end()
		settle(2 * election)
		n.reload(configOnEth1())
		there := netif.Address{Interface: "eth1", Prefix: configtest.VIP.Prefix}
		leaving := func() bool {
			return n.stateOf("edge") != vrrp.Init && n.stateOf("edge") != vrrp.Backup
		}
		began := time.Now()
		for leaving() {
			if got := n.addresses(); !slices.Equal(got, []netif.Address{configtest.VIP}) {
				t.Fatalf("%v after the reload, state %v: addresses %v, want %v",
					time.Since(began), n.stateOf("edge"), got, configtest.VIP)
			}
			settle(10 * time.Millisecond)
		}
		settle(time.Second)
		if got := n.addresses(); len(got) != 0 {
			t.Errorf("as a backup: addresses %v, want none", got)
		}
		settle(2 * election)
		if got := n.addresses(); !slices.Equal(got, []netif.Address{there}) {
			t.Errorf("in the end: addresses %v, want %v", got, there)
		}
	})
}

// The router is removed, and added again with a different address before its handover has ended.
func TestRouterAddedAgainDropsItsPreviousState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.reload(emptyConfig())
		next := emptyConfig()
		next.VRRP = configtest.Pair("lvs1").VRRP
		other := netip.MustParsePrefix("192.0.2.101/24")
		next.VRRP[0].Addresses = []netip.Prefix{other}
		n.reload(next)
		settle(4 * election)
		want := []netif.Address{{Interface: "eth0", Prefix: other}}
		if got := n.addresses(); !slices.Equal(got, want) {
			t.Errorf("addresses %v, want %v", got, want)
		}
	})
}

// The new speaker does not know the removed router, so it never reports the end of its handover.
func TestSpeakerThatDiesWhileARemovedRouterLeaves(t *testing.T) {
	unlisted := configtest.Pair("lvs1")
	unlisted.VRRP[0].Priority = 0
	tests := map[string]*config.Config{"removed": emptyConfig(), "not of this node": unlisted}
	for name, next := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := startMaster(t)
				defer n.end()
				n.reload(next)
				settle(100 * time.Millisecond)
				n.killSpeaker()
				setDied(t, time.Now())
				settle(10 * time.Millisecond)
				n.startSpeaker()
				settle(2 * election)
				if n.holdsVIP() {
					t.Error("the address is still there")
				}
			})
		})
	}
}

func TestSpeakerThatDiesWhileAMovedRouterLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) { n.network = manyPorts{n.network} })
		defer n.end()
		settle(2 * election)
		n.reload(configOnEth1())
		settle(100 * time.Millisecond)
		n.killSpeaker()
		setDied(t, time.Now())
		settle(10 * time.Millisecond)
		n.startSpeaker()
		settle(4 * election)
		if got := n.stateOf("edge"); got != vrrp.Master {
			t.Errorf("the router is %v, want master where it is now", got)
		}
	})
}

// A reload that removes the IPv6 addresses makes only their virtual router hand over. Until then, its addresses and
// services stay.
func TestReloadWithoutIPv6MovesOnlyIPv6(t *testing.T) {
	old := configtest.DualStack("lvs1")
	next := configtest.Pair("lvs1")
	next.Services[0].Real = old.Services[0].Real[:1]
	d := newIdleDirector(t, next, Options{})
	master := desired.Role{State: vrrp.Master, Decided: true}
	d.roles.byName = map[string]desired.Role{"edge": master, configtest.DualName: master}
	d.roles.keepRemoved(old, next)
	if len(d.roles.removed) != 1 || d.roles.removed[0].Router.Name != configtest.DualName {
		t.Fatalf("leavers %+v, want edge/ipv6", d.roles.removed)
	}
	got := desired.Compute(desired.Inputs{Config: d.roles.effective(), Roles: d.roles.byName})
	if len(got.Addresses) != 3 || len(got.Table) != 2 {
		t.Errorf("addresses %v, table %v, want all as before", got.Addresses, got.Table)
	}
	d.roles.byName[configtest.DualName] = desired.Role{
		State:   vrrp.Init,
		Reason:  vrrp.ReasonSuccessor,
		Decided: true,
	}
	got = desired.Compute(desired.Inputs{Config: d.roles.effective(), Roles: d.roles.byName})
	if len(got.Addresses) != 1 || len(got.Table) != 1 {
		t.Errorf("addresses %v, table %v, want only IPv4", got.Addresses, got.Table)
	}
}
