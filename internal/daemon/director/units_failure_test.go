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
)

// pairWithUnits starts a pair without services, whose master runs the given units.
func pairWithUnits(t *testing.T, s *fakeSystemd, units ...string) *pairOfNodes {
	return startPairWith(t, func(n *testNode) { n.config.VRRP[0].Units, n.config.Services, n.answer = units, nil, s.of(n) })
}

func TestUnitThatDiesAfterEachStartLeadsToAHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystemd()
		s.dies = "lvs1"
		p := pairWithUnits(t, s, "app.service")
		defer p.end()
		one := p.nodes["lvs1"]
		const failure = "app.service has failed: cannot open /etc/dhcpd.conf"
		for range 40 { // also just after a start
			if got := p.verdicts(); got != "Not served: lvs1 has 192.0.2.100, but "+failure+" there.false" {
				t.Fatalf("verdict %q", got)
			}
			settle(time.Second / 2)
		}
		settle(10 * time.Second)
		s.want(t, "after half a minute", "", "app.service")
		if got, want := p.verdicts(), "Not redundant: lvs2 has the address, but the last start failed ("+failure+") on lvs1."; !strings.HasPrefix(got, want) {
			t.Errorf("verdict %q, want %q", got, want)
		}

		result, err := one.director.backend.Failback(t.Context())
		if err != nil || result.Done || !strings.HasPrefix(result.Handovers[0].Problem, "this node cannot take it now: the last start failed") {
			t.Errorf("failback just after the failure: %+v, %v", result, err)
		}
		one.reconfigure(api.ReconfigureRequest{})
		result, err = one.director.backend.Failback(t.Context())
		if err != nil || result.Done || result.Handovers[0].Problem != "this node is master, but the last start failed ("+failure+")" {
			t.Errorf("failback before the repair: %+v, %v", result, err)
		}
		s.mu.Lock()
		s.dies = ""
		s.mu.Unlock()
		settle(20 * time.Second)
		if got := p.verdicts(); got != "OK: lvs1 has the address, lvs2 can take over.true" {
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
		s.want(t, "a minute later", "", "")
		if got := p.verdicts(); got != "Not served: lvs1 has 192.0.2.100, but app.service was stopped there.false" {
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
		one.file(next, nil)
		want := []string{"b.service is stopped, because no virtual router of this node has it any more"}
		if got := one.reconfigure(api.ReconfigureRequest{DryRun: true}); !slices.Equal(got.Losses, want) {
			t.Errorf("a dry run names the losses %q, want %q", got.Losses, want)
		}
		one.programs()
		one.reload(next)
		settle(time.Second)
		s.want(t, "after a change of the list", "a.service c.service", "")
		if ran := one.programs(); slices.Contains(ran, "/bin/systemctl stop a.service") {
			t.Errorf("a unit that stays was stopped: %q", ran)
		}

		empty := configtest.Pair("lvs1")
		empty.VRRP = nil
		empty.Services = nil
		one.reload(empty)
		settle(2 * election)
		s.want(t, "after the removal of the router", "", "a.service b.service")
	})
}
