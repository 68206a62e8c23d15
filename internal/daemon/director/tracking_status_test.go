package director

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
)

func TestStatusShowsTrackersAndWhatTheyDo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lowering := weighted(scripted, -20)
		one, two := trackingPair(t, uplink, lowering)
		defer one.end()
		defer two.end()
		next := withHooks(trackedBy("lvs1", uplink, lowering))
		one.setFile(next, nil)
		if _, err := one.director.backend.Reload(t.Context()); err != nil {
			t.Fatal(err)
		}
		settle(2 * time.Second) // until the new hooks can't have caused the failure
		begin := time.Now()
		one.sendVerdict(scripted.Target(), healthcheck.Down)
		settle(500 * time.Millisecond)
		readStatus := func() (api.Status, api.RouterStatus) {
			s, err := one.director.backend.Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return s, s.Routers[0]
		}
		wantProblem := func(problem string, want bool) {
			t.Helper()
			s, _ := readStatus()
			if got := slices.Contains(s.Problems, problem); got != want {
				t.Errorf("problems %q: has %q: %v, want %v", s.Problems, problem, got, want)
			}
		}
		_, r := readStatus()
		if r.Priority != 130 || r.BasePriority != 150 || r.PriorityReason != "script /uplink down: -20" {
			t.Errorf("priority %d of %d because of %q", r.Priority, r.BasePriority, r.PriorityReason)
		}
		if len(r.Trackers) != 2 {
			t.Fatalf("trackers %+v, want two", r.Trackers)
		}
		first := r.Trackers[0]
		if first.State != api.HealthUp || first.Effect != "" || first.Since.IsZero() {
			t.Fatalf("tracker %+v, want it up and without an effect", first)
		}
		second := r.Trackers[1]
		downFromStart := second.State == api.HealthDown && second.Since.Equal(begin)
		lowers := second.Effect == "-20" && second.Weight == -20
		checkedThen := second.Checked != nil && *second.Checked == 500 // milliseconds ago
		if !downFromStart || !lowers || !checkedThen {
			t.Errorf("tracker %+v, checked %v", second, second.Checked)
		}
		n := r.Notified
		if n == nil {
			t.Fatal("the status has no notification")
		}
		if n.State != "master" || n.Took == nil || n.Problem != "" {
			t.Errorf("notified %+v", n)
		}
		wantProblem(`virtual router "edge": script /uplink is down (priority 130 instead of 150)`, true)

		one.director.watchKernel(netif.Event{Kind: netif.LinkDown, Link: link("eth1")})
		settle(10 * time.Millisecond)
		_, r = readStatus()
		if r.Ineligible != "tracker down" || r.Trackers[0].Effect != "not eligible" {
			t.Errorf("ineligible %q, tracker %+v", r.Ineligible, r.Trackers[0])
		}
		wantProblem(`virtual router "edge": interface eth1 is down, so this node cannot be master`, true)
		one.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth1")})
		one.sendVerdict(scripted.Target(), healthcheck.Up)
		settle(10 * time.Millisecond)
		wantProblem(`virtual router "edge": interface eth1 is down, so this node cannot be master`, false)
		wantProblem(`virtual router "edge": script /uplink is down (priority 130 instead of 150)`, false)
	})
}

func TestStatusShowsUnknownTrackers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			n.config = trackedBy("lvs1", scripted)
			n.config.SyncGroups = []config.SyncGroup{
				{Name: "both", Members: []string{"edge", "inside"}, Track: []config.Tracker{uplink}},
			}
		})
		defer n.end()
		settle(time.Second)
		v := healthcheck.Verdict{
			ID:      scripted.Target(),
			Status:  healthcheck.Unknown,
			Reason:  healthcheck.ReasonCannot,
			Detail:  "no such user",
			Warning: true,
		}
		if err := n.atChecker.Send("verdict", v.ID, v); err != nil {
			t.Fatal(err)
		}
		settle(10 * time.Millisecond)
		s, err := n.director.backend.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		wanted := []string{
			`virtual router "edge": script /uplink: state unknown: check cannot be made, no such user`,
			`virtual router "edge": interface eth1 has not been checked yet`,
		}
		for _, want := range wanted {
			if !slices.Contains(s.Problems, want) {
				t.Errorf("problems %q, want %q", s.Problems, want)
			}
		}
		if len(s.Groups) != 1 || s.Groups[0].Name != "both" {
			t.Errorf("groups %+v", s.Groups)
		}
	})
}
