package director

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// pairWithUnits starts a pair without services, whose master runs the given units.
func pairWithUnits(t *testing.T, s *fakeSystemd, units ...string) *pairOfNodes {
	return startPairWith(t, func(n *testNode) {
		n.config.VRRP[0].Units = units
		n.config.Services = nil
		n.answer = s.answersFor(n)
	})
}

func TestUnitThatDiesAfterEachStartLeadsToAHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystemd()
		s.dies = "lvs1"
		p := pairWithUnits(t, s, "app.service")
		defer p.end()
		one := p.nodes["lvs1"]
		const failure = "app.service has failed: cannot open /etc/dhcpd.conf"
		const notServed = "Not served: lvs1 holds 192.0.2.100, but " + failure + " there. Served: false"
		for range 40 { // also just after a start
			if got := p.verdicts(); got != notServed {
				t.Fatalf("verdict %q", got)
			}
			settle(time.Second / 2)
		}
		settle(10 * time.Second)
		s.wantRunning(t, "after half a minute", "", "app.service")
		want := "Not redundant: lvs2 holds the VIP, but the last start failed (" + failure + ") on lvs1."
		if got := p.verdicts(); !strings.HasPrefix(got, want) {
			t.Errorf("verdict %q, want %q", got, want)
		}

		result, err := one.director.backend.Failback(t.Context(), api.FailbackRequest{})
		testenv.Must(t, err)
		const tooEarly = "this node cannot take over: the last start failed"
		if result.Done || !strings.HasPrefix(result.Handovers[0].Problem, tooEarly) {
			t.Errorf("failback just after the failure: %+v", result)
		}
		one.reconfigure(api.ReconfigureRequest{})
		result, err = one.director.backend.Failback(t.Context(), api.FailbackRequest{})
		failedAgain := "this node is master, but the last start failed (" + failure + ")"
		if err != nil || result.Done || result.Handovers[0].Problem != failedAgain {
			t.Errorf("failback before the repair: %+v, %v", result, err)
		}
		s.mu.Lock()
		s.dies = ""
		s.mu.Unlock()
		settle(20 * time.Second)
		got := p.verdicts()
		if got != "OK: lvs1 holds the VIP, lvs2 can take over. Served: true" {
			t.Errorf("verdict %q after the repair", got)
		}
	})
}

func TestUnitThatAnOperatorStopsStaysStoppedAndIsNotServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystemd()
		p := pairWithUnits(t, s, "app.service")
		defer p.end()
		settle(time.Minute)
		s.mu.Lock()
		s.runs["lvs1"]["app.service"] = false
		s.mu.Unlock()
		settle(2 * desired.MoveTimeout)
		s.wantRunning(t, "a minute later", "", "")
		got := p.verdicts()
		if got != "Not served: lvs1 holds 192.0.2.100, but app.service was stopped there. Served: false" {
			t.Errorf("verdict %q", got)
		}
	})
}

func TestUnitsThatLeaveTheConfigurationAreStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystemd()
		p := pairWithUnits(t, s, "a.service", "b.service")
		defer p.end()
		one := p.nodes["lvs1"]
		next := configtest.Pair("lvs1")
		next.VRRP[0].Units = []string{"a.service", "c.service"}
		next.Services = nil
		one.setFile(next, nil)
		want := []string{"b.service is stopped, because no virtual router of this node has it any more"}
		got := one.reconfigure(api.ReconfigureRequest{DryRun: true})
		if !slices.Equal(got.Losses, want) {
			t.Errorf("a dry run names the losses %q, want %q", got.Losses, want)
		}
		one.programs()
		one.reload(next)
		settle(time.Second)
		s.wantRunning(t, "after a change of the list", "a.service c.service", "")
		if ran := one.programs(); slices.Contains(ran, "/bin/systemctl stop a.service") {
			t.Errorf("a unit that stays was stopped: %q", ran)
		}

		empty := configtest.Pair("lvs1")
		empty.VRRP = nil
		empty.Services = nil
		one.reload(empty)
		settle(2 * election)
		s.wantRunning(t, "after the removal of the router", "", "a.service b.service")
	})
}

func TestNodeWithoutTheUnitGivesTheRoleBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystemd()
		s.lacks = "lvs2"
		p := startPairWith(t, func(n *testNode) {
			n.config.VRRP[0].Units = []string{"wg.service"}
			n.answer = s.answersFor(n)
		})
		defer p.end()
		p.kill("lvs1")
		settle(2 * election)
		if state, _ := p.nodes["lvs2"].role(); state != vrrp.Master {
			t.Errorf("lvs2 is %v after the death of lvs1", state)
		}
		p.start("lvs1")
		settle(3 * election)
		if state, _ := p.nodes["lvs1"].role(); state != vrrp.Master {
			t.Errorf("lvs1 is %v after its return", state)
		}
	})
}

func TestFailedUnitIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystemd()
		s.fails = "dhcpd.service"
		p := startPairWith(t, func(n *testNode) {
			n.config.VRRP[0].Units = []string{"dhcpd.service"}
			n.config.Services = nil
			n.answer = s.answersFor(n)
		})
		defer p.end()
		const want = "Not served: lvs1 holds 192.0.2.100, " +
			"but dhcpd.service did not start: cannot open /etc/dhcpd.conf there. Served: false"
		if got := p.verdicts(); got != want {
			t.Errorf("verdict %q, want %q", got, want)
		}
		s.mu.Lock()
		s.fails = ""
		s.mu.Unlock()
		settle(time.Minute)
		got := p.verdicts()
		if got != "OK: lvs1 holds the VIP, lvs2 can take over. Served: true" {
			t.Errorf("verdict %q after the repair", got)
		}
	})
}

// The unit dies on the master and does not start again. The master hands over, but only once: if the unit fails on the
// other node too, the role must not move back and forth.
func TestMasterWhoseUnitFailsHandsOverOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystemd()
		p := startPairWith(t, func(n *testNode) {
			n.config.VRRP[0].Units = []string{"wg.service"}
			n.config.Services = nil
			n.answer = s.answersFor(n)
		})
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		breakOn := func(host string) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.broken[host] = true
			s.runs[host]["wg.service"] = false
		}
		breakOn("lvs1")
		if got := one.problems(); !strings.Contains(got, "wg.service has failed") {
			t.Errorf("problems at once: %q", got)
		}
		settle(unitsInterval + time.Second)
		if got := p.verdicts(); !strings.HasPrefix(got, "Not served: lvs1 holds") {
			t.Errorf("verdict %q", got)
		}
		settle(desired.MoveTimeout + 2*election)
		s.wantRunning(t, "after the failure on lvs1", "", "wg.service")

		breakOn("lvs2")
		settle(10 * desired.MoveTimeout)
		timesMaster := map[*testNode]uint64{one: 2, two: 1}
		for _, n := range []*testNode{one, two} {
			status, err := n.director.backend.Status(t.Context())
			want := timesMaster[n]
			if err != nil || status.Routers[0].Transitions["master"] != want {
				t.Errorf("%s: %v, %v; want to be master %d times",
					status.Node, status.Routers[0].Transitions, err, want)
			}
		}
	})
}
