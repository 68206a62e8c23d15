package director

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// startPairOfReleases starts a healthy pair whose master, lvs1, runs 0.14.0, and whose backup reports another release.
func startPairOfReleases(t *testing.T, backup string) *pairOfNodes {
	releases := map[string]string{"lvs1": "0.14.0", "lvs2": backup}
	segment := &applytest.Segment{}
	p := startPairWith(t, func(n *testNode) {
		n.release = releases[n.config.Node]
		n.host.Segment = segment
	})
	for _, n := range p.nodes {
		n.sendPool(healthcheck.Up)
	}
	settle(2 * time.Second)
	return p
}

func TestHandoverToANodeThatIsTooOldNeedsForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPairOfReleases(t, "0.12.0 32908420c0de")
		defer p.end()
		backend := p.nodes["lvs1"].director.backend
		status, err := backend.Status(t.Context())
		testenv.Must(t, err)
		namesRelease := func(problem string) bool { return strings.Contains(problem, "lvs2 runs haldir 0.12.0") }
		if !slices.ContainsFunc(status.Problems, namesRelease) {
			t.Errorf("the problems are %q, want one about the release of lvs2", status.Problems)
		}

		wantRefusal := func(step string, all []api.Handover, err error) {
			t.Helper()
			testenv.Must(t, err)
			if len(all) != 1 || !all[0].NeedsForce || !strings.Contains(all[0].Problem, "before 0.13.0") {
				t.Errorf("%s: %+v, want a refusal because of the release", step, all)
			}
			p.wantMaster("after the refused "+step, "lvs1")
		}
		result, err := backend.Failover(t.Context(), api.FailoverRequest{})
		wantRefusal("failover", result.Handovers, err)
		maintenance, err := backend.Maintenance(t.Context(), api.MaintenanceRequest{On: true})
		wantRefusal("maintenance", maintenance.Handovers, err)

		_, err = backend.Failover(t.Context(), api.FailoverRequest{Force: true})
		testenv.Must(t, err)
		settle(election)
		p.wantMaster("after failover --force", "lvs2")
	})
}

func TestNodeWithTheOldestReleaseIsAGoodSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPairOfReleases(t, "0.13.0 76b6d668c0de")
		defer p.end()
		p.wantVerdicts("at the start", map[string]string{"lvs1": "OK", "lvs2": "OK"})
		_, err := p.nodes["lvs1"].director.backend.Failover(t.Context(), api.FailoverRequest{})
		testenv.Must(t, err)
		settle(election)
		p.wantMaster("after the failover", "lvs2")
	})
}
