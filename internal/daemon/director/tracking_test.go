package director

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/vrrp"
)

var (
	uplink   = config.Tracker{Kind: config.TrackInterface, Subject: "eth1"}
	scripted = config.Tracker{
		Kind:    config.TrackScript,
		Subject: "/uplink",
		Check: &config.Check{
			Type:    "exec",
			Options: `{"command":["/uplink"]}`,
			Every:   time.Second,
			Timeout: time.Second,
			Rise:    1,
			Fall:    1,
		},
	}
	checked = config.Tracker{
		Kind:    config.TrackCheck,
		Subject: "http 127.0.0.1:6443/healthz",
		Address: netip.MustParseAddr("127.0.0.1"),
		Check:   &config.Check{Type: "http", Port: 6443, Every: time.Second, Timeout: time.Second, Rise: 1, Fall: 1},
	}
	listening = config.Tracker{
		Kind:    config.TrackCheck,
		Subject: "tcp 127.0.0.1:80",
		Address: netip.MustParseAddr("127.0.0.1"),
		Check:   &config.Check{Type: "tcp", Port: 80, Every: time.Second, Timeout: time.Second, Rise: 1, Fall: 1},
	}
	shift = config.Tracker{
		Kind:    config.TrackNumber,
		Subject: "/shift",
		Check: &config.Check{
			Type:    track.TypeNumber,
			Options: `{"path":"/shift"}`,
			Every:   time.Second,
			Timeout: time.Second,
			Rise:    1,
			Fall:    1,
		},
	}
	pool = config.Tracker{Kind: config.TrackService, Subject: "web"}
)

func trackedBy(node string, trackers ...config.Tracker) *config.Config {
	c := configtest.Pair(node)
	c.VRRP[0].Track = trackers
	return c
}

// stateAndReason returns the state of the router and the reason of its last transition.
func (n *testNode) stateAndReason() (vrrp.State, vrrp.Reason) {
	var role desired.Role
	n.onLoop(func() { role = n.director.roles.byName["edge"] })
	return role.State, role.Reason
}

// effectivePriority returns the effective priority of the router.
func (n *testNode) effectivePriority() (s track.EffectivePriority) {
	n.onLoop(func() { s = n.director.tracking.priorities["edge"] })
	return s
}

func weighted(t config.Tracker, weight int) config.Tracker {
	t.Weight = weight
	return t
}

// trackingPair starts lvs1 and lvs2 with the same trackers, all up, and waits until lvs1 is master.
func trackingPair(t *testing.T, trackers ...config.Tracker) (one, two *testNode) {
	_, one, two = newTwoNodes(t)
	messages := newWire()
	for _, n := range []*testNode{one, two} {
		n.config.VRRP[0].Track = trackers
		own := netip.MustParseAddr(addressOf[n.config.Node])
		n.peers = wireEnd{messages, own}
		n.start()
	}
	settle(time.Second)
	for _, n := range []*testNode{one, two} {
		for _, tracker := range trackers {
			if id := tracker.Target(); id != "" {
				n.sendVerdict(id, healthcheck.Up)
			}
		}
		n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth0")})
		n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth1")})
		n.director.watchKernel(netif.Event{Kind: netif.Synced})
	}
	settle(election)
	if state, _ := one.role(); state != vrrp.Master {
		t.Fatalf("lvs1 is %v, want master", state)
	}
	return one, two
}

func TestTrackerHandsOverAndTakesBack(t *testing.T) {
	for _, tracker := range []config.Tracker{scripted, checked} {
		t.Run(tracker.Kind, func(t *testing.T) { testHandsOverAndTakesBack(t, tracker) })
	}
}

func testHandsOverAndTakesBack(t *testing.T, tracker config.Tracker) {
	synctest.Test(t, func(t *testing.T) {
		one, two := trackingPair(t, tracker)
		defer one.end()
		defer two.end()
		one.sendVerdict(tracker.Target(), healthcheck.Down)
		settle(10 * time.Millisecond)
		state, reason := one.stateAndReason()
		if state != vrrp.Leaving || reason != vrrp.ReasonTracker {
			t.Errorf("lvs1 is %v (%s), want leaving because of the tracker", state, reason)
		}
		if !one.holdsVIP() {
			t.Error("lvs1 removed the address before another node took over")
		}
		settle(2 * time.Second)
		if one.holdsVIP() || !two.holdsVIP() {
			t.Errorf("the address is on lvs1: %v, on lvs2: %v, want it on lvs2", one.holdsVIP(), two.holdsVIP())
		}
		one.sendVerdict(tracker.Target(), healthcheck.Up)
		settle(2 * election)
		if !one.holdsVIP() || two.holdsVIP() {
			t.Errorf("the address is on lvs1: %v, on lvs2: %v, want it back on lvs1", one.holdsVIP(), two.holdsVIP())
		}
	})
}

func TestWeightMovesTheAddressByTheElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two := trackingPair(t, weighted(scripted, -60))
		defer one.end()
		defer two.end()
		one.sendVerdict(scripted.Target(), healthcheck.Down)
		settle(2 * election)
		if state, _ := one.role(); state != vrrp.Backup || !two.holdsVIP() {
			t.Errorf("lvs1 is %v, lvs2 holds the address: %v, want backup and true", state, two.holdsVIP())
		}
	})
}

func TestUplinkDownHandsOverAfterItsDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		delayed := uplink
		delayed.DownDelay = time.Second
		one, two := trackingPair(t, delayed)
		defer one.end()
		defer two.end()
		one.director.watchKernel(netif.Event{Kind: netif.LinkDown, Link: link("eth1")})
		settle(900 * time.Millisecond)
		one.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth1")})
		settle(10 * time.Second)
		if state, _ := one.role(); state != vrrp.Master {
			t.Errorf("%v after a flap, want master", state)
		}
		one.director.watchKernel(netif.Event{Kind: netif.LinkGone, Link: link("eth1")})
		settle(1100 * time.Millisecond)
		if state, _ := one.role(); state != vrrp.Init || !two.holdsVIP() {
			t.Errorf("lvs1 is %v, lvs2 holds the VIP: %v, want init and true", state, two.holdsVIP())
		}
	})
}

func TestNodeDoesNotTakePartBeforeItsTrackersWereChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) { n.config = trackedBy("lvs1", scripted) })
		defer n.end()
		settle(time.Minute)
		if state, reason := n.stateAndReason(); state != vrrp.Init || reason != vrrp.ReasonWaiting {
			t.Errorf("state %v (%s), want init, not checked", state, reason)
		}
		n.sendVerdict(scripted.Target(), healthcheck.Up)
		settle(election)
		if !n.holdsVIP() {
			t.Error("the address is not there")
		}
	})
}

// A tracker with a weight that stays unknown must not keep a node out of the election forever.
func TestUnknownWeightFinallyCountsAsWorst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := weighted(scripted, -60)
		n := startAlone(t, func(n *testNode) { n.config = trackedBy("lvs1", tracker) })
		defer n.end()
		settle(firstCheckTimeout - time.Second)
		if state, _ := n.role(); state != vrrp.Init {
			t.Errorf("state %v within the bound, want init", state)
		}
		settle(time.Second + election)
		if got := n.effectivePriority(); !n.holdsVIP() || got.Priority != 90 {
			t.Errorf("holds the address: %v, standing %+v, want true and priority 90", n.holdsVIP(), got)
		}
	})
}

// A new director or a new tracker must not cause a handover before its first check.
func TestUnknownTrackerCostsNoRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, nil)
		defer n.end()
		settle(election)
		next := trackedBy("lvs1", scripted, weighted(uplink, -60))
		n.reload(next)
		settle(time.Minute)
		if state, _ := n.role(); state != vrrp.Master {
			t.Errorf("%v after the reload, want master", state)
		}
		n.killDirector()
		n.startDirector()
		settle(time.Minute)
		if got := n.effectivePriority(); got.Priority != 150 || !got.Eligible {
			t.Errorf("standing %+v after the director's death, want the previous one", got)
		}
		if state, _ := n.role(); state != vrrp.Master {
			t.Errorf("%v after the director's death, want master", state)
		}
	})
}

// A check of the wrong port is down on every node. It takes the address from none of them, even after a
// crash of the director. Once a tracker has been up on a node, its failure takes the address from that
// node.
func TestTrackerThatWasNeverUpTakesNoAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, nil)
		defer n.end()
		settle(election)
		n.reload(trackedBy("lvs1", listening))
		wantRole := func(when string, state vrrp.State, priority uint8) {
			t.Helper()
			settle(10 * time.Millisecond)
			if got, _ := n.role(); got != state || n.effectivePriority().Priority != priority {
				t.Errorf("%v with %+v %s, want %v with priority %d", got, n.effectivePriority(), when, state, priority)
			}
		}
		n.sendVerdict(listening.Target(), healthcheck.Down)
		wantRole("after the first judgement", vrrp.Master, track.LastResort)
		status, err := n.director.backend.Status(t.Context())
		problems := strings.Join(status.Problems, "\n")
		if err != nil || !strings.Contains(problems, "tcp 127.0.0.1:80 was never up here") {
			t.Errorf("problems %q, error %v, want the tracker", problems, err)
		}
		n.killDirector()
		n.startDirector()
		settle(time.Minute)
		wantRole("after the director's death", vrrp.Master, track.LastResort)
		n.sendVerdict(listening.Target(), healthcheck.Up)
		wantRole("while it is up", vrrp.Master, 150)
		settle(2 * cacheInterval) // until it is saved
		n.killDirector()
		n.startDirector()
		settle(time.Second)
		n.sendVerdict(listening.Target(), healthcheck.Down)
		wantRole("once it was up", vrrp.Leaving, 150)
	})
}

// The node where a tracker is up serves, with and without preemption, and after the tracker was added by a reload.
func TestNodeWithTheTrackerUpRelievesTheOther(t *testing.T) {
	for _, preempt := range []bool{true, false} {
		t.Run(fmt.Sprintf("preempt %v", preempt), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				one, two := trackingPair(t)
				defer one.end()
				defer two.end()
				for _, n := range []*testNode{one, two} {
					c := trackedBy(n.config.Node, listening)
					c.VRRP[0].Preempt = preempt
					n.setFile(c, nil)
					result, err := n.director.backend.Reload(t.Context())
					if err != nil || !result.Applied {
						t.Fatalf("reload: %+v, %v", result, err)
					}
				}
				one.sendVerdict(listening.Target(), healthcheck.Down)
				two.sendVerdict(listening.Target(), healthcheck.Down)
				settle(10 * election)
				if one.holdsVIP() == two.holdsVIP() {
					t.Errorf("with the tracker down on both nodes the address is on both: %v", one.holdsVIP())
				}
				two.sendVerdict(listening.Target(), healthcheck.Up)
				settle(election)
				if one.holdsVIP() || !two.holdsVIP() {
					t.Errorf("with the tracker up on lvs2, the address is on lvs1: %v, on lvs2: %v",
						one.holdsVIP(), two.holdsVIP())
				}
			})
		})
	}
}

// A replica of a database does not get the address while there is no leader, although it has never been the leader.
func TestNodeStaysOutWhileTrackerIsDownFromTheStart(t *testing.T) {
	for _, tracker := range []config.Tracker{scripted, checked} {
		synctest.Test(t, func(t *testing.T) {
			n := startAlone(t, func(n *testNode) { n.config = trackedBy("lvs1", tracker) })
			defer n.end()
			n.sendVerdict(tracker.Target(), healthcheck.Down)
			settle(time.Minute)
			state, reason := n.stateAndReason()
			if n.holdsVIP() || state != vrrp.Init || reason != vrrp.ReasonTracker {
				t.Errorf("%s: %v (%s), holds the address: %v, want init because of the tracker",
					tracker.Name(), state, reason, n.holdsVIP())
			}
		})
	}
}

// The node stops before the first regular save.
func TestStopSavesThatTrackerWasUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := startAlone(t, func(n *testNode) { n.config = trackedBy("lvs1", listening) })
		defer first.end()
		began := time.Now()
		first.sendVerdict(listening.Target(), healthcheck.Up)
		settle(10 * time.Millisecond)
		err := first.stopDirector()
		if err != nil || time.Since(began) >= cacheInterval {
			t.Fatalf("the stop took %v: %v", time.Since(began), err)
		}
		second := startAlone(t, func(n *testNode) {
			n.config = trackedBy("lvs1", listening)
			n.state = first.state
		})
		defer second.end()
		second.sendVerdict(listening.Target(), healthcheck.Down)
		settle(time.Minute)
		state, reason := second.stateAndReason()
		if state != vrrp.Init || reason != vrrp.ReasonTracker {
			t.Errorf("%v (%s) after the start, want init because of the tracker", state, reason)
		}
	})
}

// The effective priority outlives the speaker and the director.
func TestStandingOutlivesProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two := trackingPair(t, weighted(scripted, -40))
		defer one.end()
		defer two.end()
		one.sendVerdict(scripted.Target(), healthcheck.Down)
		settle(time.Second)
		wantPriority := func(when string) {
			t.Helper()
			status, err := one.director.backend.Status(t.Context())
			if err != nil || status.Routers[0].Priority != 110 {
				t.Errorf("priority %d %s (%v), want 110", status.Routers[0].Priority, when, err)
			}
		}
		wantPriority("at first")
		one.killSpeaker()
		setDied(t, time.Now())
		settle(10 * time.Millisecond)
		one.startSpeaker()
		settle(time.Second)
		wantPriority("after the speaker's death")
		one.killDirector()
		one.startDirector()
		settle(time.Second)
		wantPriority("after the director's death")
	})
}

func TestNumberInAFileIsAddedToThePriority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) { n.config = trackedBy("lvs1", shift) })
		defer n.end()
		sendVerdict := func(v healthcheck.Verdict) {
			v.ID = shift.Target()
			v.Status = healthcheck.Up
			v.Checked = time.Now()
			if err := n.atChecker.Send("verdict", v.ID, v); err != nil {
				t.Fatal(err)
			}
			settle(10 * time.Millisecond)
		}
		wantPriority := func(priority uint8) {
			t.Helper()
			if got := n.effectivePriority(); got.Priority != priority {
				t.Errorf("standing %+v, want priority %d", got, priority)
			}
		}
		settle(time.Second)
		sendVerdict(healthcheck.Verdict{Reason: track.ReasonNumber, Detail: "0"})
		wantPriority(150)
		sendVerdict(healthcheck.Verdict{Reason: track.ReasonNumber, Detail: "-20"})
		wantPriority(130)
		sendVerdict(healthcheck.Verdict{Reason: healthcheck.ReasonCannot, Detail: "not a number", Warning: true})
		wantPriority(130) // keeps the last priority
		sendVerdict(healthcheck.Verdict{Reason: track.ReasonNumber, Detail: "-254"})
		if got := n.effectivePriority(); got.Eligible {
			t.Errorf("standing %+v, want not eligible", got)
		}
	})
}

func TestPoolsHealthMovesTheAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) { n.config = trackedBy("lvs1", pool) })
		defer n.end()
		settle(time.Second)
		n.sendVerdict(configtest.Web1, healthcheck.Down)
		settle(2 * election)
		if state, _ := n.role(); state != vrrp.Init {
			t.Errorf("%v with an undecided pool, want init", state)
		}
		n.sendVerdict(configtest.Web2, healthcheck.Up)
		settle(election)
		if !n.holdsVIP() {
			t.Error("no address although the pool has its quorum")
		}
		n.sendVerdict(configtest.Web2, healthcheck.Down)
		settle(10 * time.Millisecond)
		state, reason := n.stateAndReason()
		if state != vrrp.Leaving || reason != vrrp.ReasonTracker {
			t.Errorf("%v (%s) without the quorum, want leaving because of the tracker", state, reason)
		}
	})
}
