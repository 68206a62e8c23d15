package elections

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

var noon = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)

type noUnits struct{}

func (noUnits) Trouble(nodeview.View, string) (_, _ bool) { return false, false }
func (noUnits) RunElsewhere(string) bool                  { return false }
func (noUnits) KeepsRole(nodeview.View, string) bool      { return false }

// backup is lvs1, with priority 150.
type backup struct {
	*Set
	view     nodeview.View
	compared int // how often the facts were computed
}

func newBackup() *backup {
	return &backup{Set: New(), view: nodeview.View{
		Index: nodeview.NewIndex(configtest.Pair("lvs1")),
		Now:   noon,
		Roles: map[string]desired.Role{"edge": {State: vrrp.Backup, Since: noon}},
	}}
}

// hear passes on an advert, and returns the decision.
func (b *backup) hear(priority uint8, at time.Time) policy.Decision {
	b.HearAdvert(vrrp.MasterPriority{Router: "edge", Priority: priority, At: at}, noon)
	b.Advance(b.view, noUnits{}, func() eligibility.Facts {
		b.compared++
		return eligibility.Facts{}
	})
	return b.Decisions["edge"]
}

func TestAdvertsFromBeforeTheRoleDoNotCount(t *testing.T) {
	if d := newBackup().hear(100, noon.Add(-time.Second)); d.Reason != policy.NoMaster {
		t.Errorf("the reason is %q, want %q", d.Reason, policy.NoMaster)
	}
}

func TestOrdinaryBackupNeitherComparesNorSaves(t *testing.T) {
	b := newBackup()
	b.hear(200, noon)
	if saved := b.Saved(); b.compared != 0 || saved.Routers != nil {
		t.Errorf("below its master, it has compared %d times, and saves %v", b.compared, saved)
	}
	b.hear(100, noon)
	if saved := b.Saved(); b.compared != 1 || saved.Routers["edge"].MasterPeakPriority != 200 {
		t.Errorf("above its master, it has compared %d times, and saves %v", b.compared, saved)
	}
}

func TestNextProcessNoticesASuccessorThatFailedInBetween(t *testing.T) {
	before, after := newBackup(), newBackup()
	for _, b := range []*backup{before, after} {
		b.view.Roles["edge"] = desired.Role{State: vrrp.Backup, Since: noon, Ceded: true}
	}
	if d := before.hear(100, noon); d.Reason != policy.Ceded {
		t.Fatalf("after the handover, the reason is %q", d.Reason)
	}
	after.Resume(before.Saved())
	if d := after.hear(40, noon); d.Action != policy.Preempt {
		t.Errorf("it does not preempt, because of %q", d.Reason)
	}
}
