package director

import (
	"context"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/answers"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// requestPage implements Options.RequestPage.
func (m *machine) requestPage(ctx context.Context, page config.Page, _ []string) answers.Result {
	m.requests.Add(1)
	switch {
	case m.backendSlow.Load():
		_ = syncx.Sleep(ctx, answers.Timeout)
		return answers.Result{Page: page.ID}
	case m.backendDead.Load():
		return answers.Result{Page: page.ID, Status: 503}
	}
	return answers.Result{Page: page.ID, Status: 200}
}

func TestAnswersOnlyHoldUpPlannedSteps(t *testing.T) {
	onSite(t, setup{withProxy}, func(s *site, one, two *machine) {
		// A fault that both nodes share is no reason for more requests, and a slow backend objects to nothing.
		one.backendDead.Store(true)
		two.backendDead.Store(true)
		before := one.requests.Load()
		settle(2 * time.Minute)
		if n := one.requests.Load() - before; n != 2 || one.status().Pair.State != api.PairOK {
			t.Errorf("with a shared fault, there were %d requests, and the verdict is %+v", n, one.status().Pair)
		}
		one.backendDead.Store(false)
		two.backendSlow.Store(true)
		one.failover()
		if s.holder() != "lvs2" {
			t.Fatal("a slow backend has prevented a handover")
		}

		two.backendSlow.Store(false)
		two.backendDead.Store(false)
		settle(5 * time.Second)
		one.backendDead.Store(true) // since the last round
		wantRefusal := func(step string, all []api.Handover, err error) {
			testenv.Must(s, err)
			if len(all) != 1 || !all[0].NeedsForce {
				t.Errorf("%s: %+v, want a refusal", step, all)
			}
		}
		result, err := one.node.director.backend.Failback(s.Context(), api.FailbackRequest{})
		wantRefusal("failback", result.Handovers, err)
		maintenance, err := two.node.director.backend.Maintenance(s.Context(), api.MaintenanceRequest{On: true})
		wantRefusal("maintenance", maintenance.Handovers, err)

		two.serverDead.Store(true)
		settle(5 * time.Second)
		if s.holder() != "lvs1" {
			t.Error("the backup's answers have kept the VIP on a dead proxy")
		}
	})
}
