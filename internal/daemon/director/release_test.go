package director

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

// startWorseNode returns lvs2 as master, and lvs1 with a higher priority, which is not started yet.
func startWorseNode(t *testing.T) (better, worse *testNode) {
	_, better, worse = newTwoNodes(t)
	better.sendPool(healthcheck.Up) // it preempts only after its checks
	worse.start()
	settle(election)
	if !worse.holdsVIP() {
		t.Fatal("lvs2 is not master")
	}
	return better, worse
}

// A master that loses its role keeps the address until the new one has announced it.
func TestAddressStaysUntilAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		better, worse := startWorseNode(t)
		defer better.end()
		defer worse.end()
		better.start()
		var both time.Duration
		began := time.Now()
		for worse.holdsVIP() {
			if better.holdsVIP() {
				both += time.Millisecond
			}
			if time.Since(began) > 2*election {
				t.Fatal("lvs2 keeps the address")
			}
			settle(time.Millisecond)
		}
		if !better.holdsVIP() {
			t.Error("lvs2 let go before lvs1 had the address")
		}
		if both < applytest.QuickAgain || both > applytest.QuickAgain+2*time.Millisecond {
			t.Errorf("both had the address for %v, want it until the second announcement, after %v",
				both, applytest.QuickAgain)
		}
	})
}

// After a stall, a master releases the address at once if it received the announcement of the new one, and otherwise
// after a query.
func TestStalledMasterReleasesAddress(t *testing.T) {
	tests := map[string]struct {
		deaf   bool
		within time.Duration
	}{
		"heard the announcement": {deaf: false, within: 0},
		"slept through it":       {deaf: true, within: desired.ReleaseDelay},
	}
	for name, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			better, worse := startWorseNode(t)
			defer better.end()
			defer worse.end()
			better.start()
			settle(2 * election)
			better.killSpeaker()
			setDied(t, time.Now())
			settle(election + time.Second)
			if !better.holdsVIP() || !worse.holdsVIP() {
				t.Fatalf("%s: the address is held: %v, %v, want on both", name, better.holdsVIP(), worse.holdsVIP())
			}
			if test.deaf {
				better.onLoop(func() { clear(better.director.roles.claims) })
			}
			better.startSpeaker()
			settle(test.within + time.Millisecond)
			if state, _ := better.role(); state != vrrp.Backup || better.holdsVIP() {
				t.Errorf("%s: lvs1 is %v and has the address: %v, want a backup without it",
					name, state, better.holdsVIP())
			}
		})
	}
}

// The address stays for ReleaseTimeout at most. A reply to one neighbour is not an announcement, because all others
// still send to the old master.
func TestAddressGoesWithoutAnnouncement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		better, worse := startWorseNode(t)
		better.host.Segment = &applytest.Segment{} // without other stations
		defer better.end()
		defer worse.end()
		better.start()
		var gaveWayAt time.Time
		for worse.holdsVIP() {
			worse.host.Segment.Announce(better.host, arp.Claim{Address: configtest.VIP.Prefix.Addr()})
			settle(time.Millisecond)
			if state, since := worse.role(); state == vrrp.Backup && gaveWayAt.IsZero() {
				gaveWayAt = since
			}
			const longest = desired.ReleaseTimeout + 10*time.Millisecond
			if !gaveWayAt.IsZero() && time.Since(gaveWayAt) > longest {
				t.Fatalf("lvs2 gave way %v ago and still has the address", time.Since(gaveWayAt))
			}
		}
		if kept := time.Since(gaveWayAt); kept < desired.ReleaseTimeout {
			t.Errorf("lvs2 let go after %v without an announcement, want %v", kept, desired.ReleaseTimeout)
		}
	})
}

// If a backup hears the master immediately after its own takeover, the host never gets the address.
func TestMomentaryMasterHasNoAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		better, worse := startWorseNode(t)
		defer better.end()
		defer worse.end()
		better.start()
		settle(2 * election)
		worse.host.Did()
		err := worse.director.do(t.Context(), func() {
			d := worse.director
			transitions := []vrrp.Transition{
				{Router: "edge", From: vrrp.Backup, To: vrrp.Master, Reason: vrrp.ReasonMasterDown},
				{Router: "edge", From: vrrp.Master, To: vrrp.Backup, Reason: vrrp.ReasonHigherPriority},
			}
			for _, v := range transitions {
				v.At = time.Now()
				d.recordTransition(v)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		settle(time.Second)
		wantCalls(t, worse.host, "after an instant as master")
	})
}

// The interface of an address may differ from that of the adverts.
func TestClaimsAreReceivedOnTheInterfaceOfTheAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			n.config.VRRP[0].Attributes = []config.ExtraAddress{{Prefix: configtest.VIP.Prefix, Interface: "eth1"}}
		})
		defer n.end()
		settle(3 * election)
		n.host.Mu.Lock()
		defer n.host.Mu.Unlock()
		want := map[string]bool{"eth0": true, "eth1": true}
		if !maps.Equal(n.host.HeardOn, want) {
			t.Errorf("claims are heard on %v, want %v", n.host.HeardOn, want)
		}
		want = map[string]bool{"eth1": true}
		if !maps.Equal(n.host.AskedOn, want) {
			t.Errorf("the address is asked for on %v, want %v", n.host.AskedOn, want)
		}
	})
}

// A director that stops waits only for the announcement of the new master.
func TestStopEndsWithTheRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, backup := startWorseNode(t)
		master.host.Segment = &applytest.Segment{} // where it receives no announcement
		defer master.end()
		defer backup.end()
		master.start()
		settle(2 * election)
		ended := make(chan error, 1)
		go func() { ended <- master.stopDirector() }()
		for master.holdsVIP() {
			settle(time.Millisecond)
		}
		released := time.Now()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		if late := time.Since(released); late > 10*time.Millisecond {
			t.Errorf("the director ended %v after it had released the addresses", late)
		}
	})
}

// Other events about a router without a role, such as the end of a split brain, change nothing.
func TestOnlyTheSpeakerCreatesRoles(t *testing.T) {
	d := newIdleDirector(t, configtest.Pair("lvs1"), Options{})
	events := []desired.RoleEvent{{Reannounce: true}, {Announced: time.Now()}, {}}
	for _, e := range events {
		d.roles.change("edge", e, time.Now())
		if d.roles.stale || len(d.roles.byName) != 0 {
			t.Errorf("after %+v the roles are %+v, want none", e, d.roles.byName)
		}
	}
}
