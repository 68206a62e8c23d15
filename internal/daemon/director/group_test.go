package director

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// grouped returns a configuration with a second virtual router, "inside", in a sync group with the first.
func grouped(node string, trackers ...config.Tracker) *config.Config {
	c := trackedBy(node)
	inside := c.VRRP[0]
	inside.Name = "inside"
	inside.RouterID = 52
	inside.Track = trackers
	inside.Addresses = []netip.Prefix{netip.MustParsePrefix("198.51.100.100/24")}
	c.VRRP = append(c.VRRP, inside)
	c.SyncGroups = []config.SyncGroup{{Name: "both", Members: []string{"edge", "inside"}}}
	return c
}

func groupPair(t *testing.T, trackers ...config.Tracker) (lan *vrrptest.LAN, one, two *testNode) {
	lan, one, two = newTwoNodes(t)
	for _, n := range []*testNode{one, two} {
		n.config = grouped(n.config.Node, trackers...)
		n.start()
	}
	settle(time.Second)
	for _, n := range []*testNode{one, two} {
		n.sendPool(healthcheck.Up)
		for _, tracker := range trackers {
			n.sendVerdict(tracker.Target(), healthcheck.Up)
		}
	}
	settle(election)
	return lan, one, two
}

// states returns the states of both virtual routers.
func (n *testNode) states() []vrrp.State {
	var states []vrrp.State
	err := n.director.do(n.t.Context(), func() {
		roles := n.director.roles.byName
		states = []vrrp.State{roles["edge"].State, roles["inside"].State}
	})
	if err != nil {
		n.t.Fatal(err)
	}
	return states
}

func (n *testNode) wantStates(when string, want vrrp.State) {
	n.t.Helper()
	if got := n.states(); !slices.Equal(got, []vrrp.State{want, want}) {
		n.t.Errorf("%s: edge and inside are %v, want both %v", when, got, want)
	}
}

// If a tracker of one member fails, all members hand over.
func TestTrackerOfOneMemberMovesTheGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, one, two := groupPair(t, scripted)
		defer one.end()
		defer two.end()
		one.wantStates("lvs1 at first", vrrp.Master)
		one.sendVerdict(scripted.Target(), healthcheck.Down)
		settle(2 * time.Second)
		one.wantStates("lvs1 with its tracker down", vrrp.Init)
		two.wantStates("lvs2 then", vrrp.Master)
		one.sendVerdict(scripted.Target(), healthcheck.Up)
		settle(2 * election)
		one.wantStates("lvs1 with its tracker up", vrrp.Master)
		two.wantStates("lvs2 then", vrrp.Backup)
	})
}

func TestWeightOfOneMemberMovesTheGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, one, two := groupPair(t, weighted(scripted, -60))
		defer one.end()
		defer two.end()
		one.sendVerdict(scripted.Target(), healthcheck.Down)
		settle(2 * election)
		one.wantStates("lvs1 with its tracker down", vrrp.Backup)
		two.wantStates("lvs2 then", vrrp.Master)
	})
}

// A second master of one member was a second master of the whole group. So the remaining master announces all
// addresses of the group again.
func TestSiblingsAnnounceAgainAfterASecondMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, one, two := groupPair(t)
		defer one.end()
		defer two.end()
		one.host.Did()
		rival := vrrp.Transition{
			Router: "inside",
			From:   vrrp.Master,
			To:     vrrp.Master,
			Reason: vrrp.ReasonRival,
			At:     time.Now(),
		}
		one.onLoop(func() { one.director.recordTransition(rival) })
		settle(10 * time.Millisecond)
		got := one.host.Did()
		slices.Sort(got)
		want := []string{"announce 192.0.2.100", "announce 198.51.100.100"}
		if !slices.Equal(got, want) {
			t.Errorf("after a second master of one member: %q, want %q", got, want)
		}
	})
}
