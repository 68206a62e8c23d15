package director

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/handover"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// After a failover, a failback on either node returns the role to the preferred node. A second one changes nothing.
func TestFailbackUndoesAFailover(t *testing.T) {
	for _, from := range []string{"the node that gave", "the node that has"} {
		t.Run(from, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				master, backup := masterAndBackup(t)
				defer master.end()
				defer backup.end()
				master.sendVerdict(configtest.Web1, "up")
				result, err := master.director.backend.Failback(t.Context(), api.FailbackRequest{})
				if err != nil || result.Refused == "" {
					t.Errorf("with each router on its preferred node: %+v, %v", result, err)
				}
				result, err = master.director.backend.Failover(t.Context(), api.FailoverRequest{})
				if err != nil || !result.Done {
					t.Fatalf("failover: %+v, %v", result, err)
				}
				settle(10 * election)
				if master.holdsVIP() {
					t.Fatal("the better node took over again by itself")
				}
				asked := master
				if from == "the node that has" {
					asked = backup
				}
				alice := asUser(t.Context(), "alice")
				result, err = asked.director.backend.Failback(alice, api.FailbackRequest{})
				testenv.Must(t, err)
				h := only(t, "handovers", result.Handovers)
				wantTaken := asked == master
				if !result.Done || h.Taken != wantTaken {
					t.Errorf("failback: %+v", result)
				}
				settle(election)
				if !master.holdsVIP() || backup.holdsVIP() {
					t.Errorf("the addresses are with lvs1: %v, lvs2: %v", master.holdsVIP(), backup.holdsVIP())
				}
			})
		})
	}
}

// If the preferred node cannot serve, a failback on either node reports the reason.
func TestFailbackReportsWhyPreferredNodeCannotServe(t *testing.T) {
	tests := map[string]struct {
		hinder func(*testNode)
		why    string
	}{
		"in maintenance": {
			hinder: func(n *testNode) {
				result, err := n.director.backend.Maintenance(n.t.Context(), api.MaintenanceRequest{On: true})
				if err != nil || !result.Done {
					n.t.Fatalf("maintenance: %+v, %v", result, err)
				}
			},
			why: "maintenance",
		},
		"without a link": {
			hinder: func(n *testNode) {
				n.director.watchKernel(netif.Event{Kind: netif.LinkDown, Link: netif.Link{Name: "eth0"}})
			},
			why: "link down",
		},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startPairOn(t, &applytest.Segment{})
				defer p.end()
				c.hinder(p.nodes["lvs1"])
				settle(10 * time.Second)
				refusals := map[string]string{
					"lvs1": "this node cannot take over: " + c.why,
					"lvs2": "lvs1 cannot take over: " + c.why,
				}
				for asked, want := range refusals {
					result, err := p.nodes[asked].director.backend.Failback(t.Context(), api.FailbackRequest{})
					oneRefusal := err == nil && !result.Done && len(result.Handovers) == 1
					if !oneRefusal || !strings.HasPrefix(result.Handovers[0].Problem, want) {
						t.Errorf("on %s: %+v, %v; want %q", asked, result, err, want)
					}
				}
			})
		})
	}
}

// A tracker that lowers the priority decides who is master. A failback does not undo that.
func TestFailbackHeedsTrackersWithAWeight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drainFile := weighted(scripted, -60)
		drainFile.Kind = config.TrackFile
		one, two := trackingPair(t, weighted(uplink, -60), drainFile)
		defer one.end()
		defer two.end()
		one.director.watchKernel(netif.Event{Kind: netif.LinkDown, Link: link("eth1")})
		settle(2 * election)
		tests := map[*testNode]string{
			one: "this node has priority 90 now instead of 150: interface eth1 down: -60",
			two: "lvs1 cannot take over: interface eth1 is down there",
		}
		for n, want := range tests {
			result, err := n.director.backend.Failback(t.Context(), api.FailbackRequest{})
			testenv.Must(t, err)
			wantFailedHandover(t, result, want)
		}

		one.sendVerdict(drainFile.Target(), healthcheck.Down) // which is no fault
		settle(election)
		one.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth1")})
		settle(election)
		result, err := two.director.backend.Failback(t.Context(), api.FailbackRequest{})
		testenv.Must(t, err)
		wantFailedHandover(t, result, "lvs1 has priority 90 now, and this node 100")
		if !two.holdsVIP() {
			t.Error("lvs2 has given its role to a node of a lower priority")
		}
	})
}

// A handover does not wait for a node that has reported its maintenance.
func TestFailoverTowardsANodeInMaintenanceIsRefusedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPairOn(t, &applytest.Segment{})
		defer p.end()
		result, err := p.nodes["lvs2"].director.backend.Maintenance(t.Context(), api.MaintenanceRequest{On: true})
		if err != nil || !result.Done {
			t.Fatalf("maintenance: %+v, %v", result, err)
		}
		settle(2 * time.Second)
		began := time.Now()
		master := p.nodes["lvs1"]
		_, since := master.role()
		const want = "lvs2 cannot take over: maintenance"
		failover, err := master.director.backend.Failover(t.Context(), api.FailoverRequest{})
		testenv.Must(t, err)
		wantFailedHandover(t, failover, want)
		maintenance, err := master.director.backend.Maintenance(t.Context(), api.MaintenanceRequest{On: true})
		testenv.Must(t, err)
		h := only(t, "handovers", maintenance.Handovers)
		if maintenance.Refused != handover.StillNeeded || h.Problem != want {
			t.Errorf("maintenance: %+v; want %q", maintenance, want)
		}
		_, sinceAfter := master.role()
		if !sinceAfter.Equal(since) || time.Since(began) > time.Second {
			t.Errorf("it took %v, and lvs1 is master since %v, was since %v", time.Since(began), sinceAfter, since)
		}
	})
}

func TestFailbackOnTheMasterWorksJustAfterTheMaintenanceOfTheOtherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		segment := new(applytest.Segment)
		p := startPairWith(t, func(n *testNode) {
			n.host.Segment = segment
			n.config.VRRP[0].PreemptDelay = time.Hour
		})
		defer p.end()
		one, two := p.nodes["lvs1"], p.nodes["lvs2"]
		for _, on := range []bool{true, false} {
			settle(2*election + 100*time.Millisecond) // between two regular messages
			result, err := one.director.backend.Maintenance(t.Context(), api.MaintenanceRequest{On: on})
			if err != nil || !result.Done {
				t.Fatalf("the maintenance is %+v, %v", result, err)
			}
		}
		result, err := two.director.backend.Failback(t.Context(), api.FailbackRequest{})
		testenv.Must(t, err)
		if !result.Done || !one.holdsVIP() {
			t.Errorf("the failback is %+v", result)
		}
	})
}
