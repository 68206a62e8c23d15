package resource

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

// fakeDriver gives each block one resource.
type fakeDriver struct{ spec Spec }

func (d *fakeDriver) Describe(*config.VRRP) (Spec, bool)  { return d.spec, true }
func (d *fakeDriver) Run(context.Context, Job) error      { return nil }
func (d *fakeDriver) Report(Job, Outcome) []journal.Event { return nil }

func (d *fakeDriver) Leftover(old config.VRRP, next *config.Config) (config.VRRP, bool) {
	return old, len(next.VRRP) == 0
}

// rig is the master lvs1 with a pulled resource and an exclusive one, both of which it has.
type rig struct {
	*testing.T
	*Set
	view nodeview.View
}

func newRig(t *testing.T) *rig {
	c := configtest.Pair("lvs1")
	address := &fakeDriver{Spec{Mode: Pulled, Name: "address"}}
	unit := &fakeDriver{Spec{Mode: Exclusive, Name: "unit"}}
	view := nodeview.View{
		Index: nodeview.NewIndex(c),
		Now:   noon,
		Roles: map[string]desired.Role{"edge": {State: vrrp.Master, Epoch: noon}},
	}
	r := &rig{t, NewSet(address, unit), view}
	r.Configure(c, noon)
	r.hear(peermsg.Away)
	r.finishJobs(nil, "get address", "get unit")
	return r
}

// newBackup returns the backup lvs1, which has just started and has stopped its unit.
func newBackup(t *testing.T, others ...Driver) *rig {
	c := configtest.Pair("lvs1")
	drivers := append(others, &fakeDriver{Spec{Mode: Exclusive, Name: "unit"}})
	view := nodeview.View{
		Index: nodeview.NewIndex(c),
		Now:   noon,
		Roles: map[string]desired.Role{"edge": {State: vrrp.Backup}},
	}
	r := &rig{t, NewSet(drivers...), view}
	r.Configure(c, noon)
	r.finishJobs(nil, "free unit")
	return r
}

// These are arguments of Advance.
func oneMaster(string) bool  { return false }
func twoMasters(string) bool { return true }

// lvs2Reports returns the peers of a node that has heard of one router from lvs2.
func lvs2Reports(router peermsg.Router, at time.Time) []peermsg.Peer {
	message := peermsg.Message{Node: "lvs2", Routers: []peermsg.Router{router}}
	return []peermsg.Peer{{Message: message, Last: at}}
}

// hear makes the backup report where the pulled resource is.
func (r *rig) hear(move string) {
	edge := peermsg.Router{
		Name:      "edge",
		State:     "backup",
		Priority:  100,
		Units:     peermsg.Away,
		CloudMove: peermsg.CloudMove{State: move},
	}
	r.view.Peers = lvs2Reports(edge, r.view.Now)
	r.Hear(r.view)
}

// finishJobs ends each due job with the result err, and checks that these were the wanted jobs.
func (r *rig) finishJobs(err error, want ...string) {
	r.Helper()
	var got []string
	verbs := map[Goal]string{Here: "get ", Away: "free "}
	for range 3 { // one job may wait for another
		work := r.Advance(r.view, oneMaster)
		for _, j := range work.Start {
			got = append(got, verbs[j.Goal]+j.Spec.Name)
			r.Done(j, err, r.view.Now)
		}
	}
	if !slices.Equal(got, want) {
		r.Errorf("jobs %q, want %q", got, want)
	}
}

func (r *rig) wantLeaveToAwait(pending, unstopped string) {
	r.Helper()
	got := r.Report("edge")
	if got.Pending != pending || got.Unstopped != unstopped {
		r.Errorf("the leave waits for %q and %q, want %q and %q", got.Pending, got.Unstopped, pending, unstopped)
	}
}

func TestPlannedLeaveLetsTheSuccessorActFirst(t *testing.T) {
	r := newRig(t)
	r.Leave(r.view, []string{"edge"}, NewLeave(Planned, noon))
	r.finishJobs(nil)
	r.wantLeaveToAwait("lvs2 could not take address within 30s (no answer)", "")
	if asks := r.CloudMoves()["edge"].Successor; asks != "lvs2" {
		t.Errorf("the master asks %q, want lvs2", asks)
	}
	r.hear(peermsg.Here)
	r.finishJobs(errors.New("unit hangs"), "free unit")
	r.wantLeaveToAwait("", "unit hangs within 30s")
	r.view.Now = r.Next()
	r.finishJobs(nil, "free unit")
	r.wantLeaveToAwait("", "")

	r.Stay([]string{"edge"}, Planned, r.view.Now)
	r.finishJobs(nil, "get address", "get unit")
}

func TestIneligibleBackupIsNoSuccessor(t *testing.T) {
	r := newRig(t)
	r.view.Peers[0].Routers[0].Ineligible = hindrance.Of(hindrance.Maintenance)
	r.Leave(r.view, []string{"edge"}, NewLeave(Shutdown, noon))
	if asks := r.CloudMoves()["edge"].Successor; asks != "" {
		t.Errorf("the master asks %q to take the address", asks)
	}
	r.finishJobs(nil, "free unit")
}

func TestLeavesOfDifferentCausesEndSeparately(t *testing.T) {
	r := newRig(t)
	r.Leave(r.view, []string{"edge"}, NewLeave(Planned, noon))
	r.Leave(r.view, []string{"edge"}, NewLeave(Shutdown, noon))
	r.hear(peermsg.Here)
	r.finishJobs(nil, "free unit")
	r.Stay([]string{"edge"}, Planned, noon)
	r.finishJobs(nil)
}

func TestIneligibleMasterKeepsItsRoleUntilTheDeadline(t *testing.T) {
	tests := map[string]struct {
		stop  error
		keeps time.Duration
	}{
		"the unit stops": {stop: nil, keeps: 0},
		"it does not":    {stop: errors.New("unit hangs"), keeps: desired.MoveTimeout},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.view.Maintenance = &api.Maintenance{}
			if !r.KeepsRole(r.view, "edge") {
				t.Error("it resigns while the unit runs")
			}
			r.finishJobs(test.stop, "free unit") // without a wait for the successor
			for r.KeepsRole(r.view, "edge") {
				r.view.Now = r.view.Now.Add(time.Second)
			}
			if got := r.view.Now.Sub(noon); got != test.keeps {
				t.Errorf("it resigns after %v, want %v", got, test.keeps)
			}
			r.view.Roles["edge"] = desired.Role{State: vrrp.Init}
			r.Advance(r.view, oneMaster)
			r.wantLeaveToAwait("", "") // the leave ends with the role
		})
	}
}

func TestRemovedResourceIsStoppedUntilThatSucceeds(t *testing.T) {
	r := newRig(t)
	r.Configure(&config.Config{}, noon)
	r.finishJobs(errors.New("unit hangs"), "free unit")
	r.view.Now = r.Next()
	r.finishJobs(nil, "free unit")
	if !r.Next().IsZero() || len(r.retired) > 0 {
		t.Errorf("it is not forgotten: %d are retired, next at %v", len(r.retired), r.Next())
	}
}

func TestTwoMastersDoNotTakeAnAddressFromEachOther(t *testing.T) {
	c := configtest.Pair("lvs1")
	s := NewSet(&fakeDriver{Spec{Mode: Pulled, Name: "address", Checks: true}})
	v := nodeview.View{
		Index: nodeview.NewIndex(c),
		Now:   noon,
		Roles: map[string]desired.Role{"edge": {State: vrrp.Master, Epoch: noon}},
	}
	s.Configure(c, noon)
	take := s.Advance(v, oneMaster).Start[0]
	s.Done(take, nil, noon)
	v.Now = noon.Add(time.Hour) // a check is overdue
	got := s.Advance(v, twoMasters).Start
	if len(got) != 0 {
		t.Fatalf("with a second master: %+v, want no job", got)
	}
	got = s.Advance(v, oneMaster).Start
	if len(got) != 1 || got[0].Action != Apply {
		t.Errorf("after its end: %+v, want the address to be taken", got)
	}
}

func TestRecordOfATakenAddressCountsOnlyForTheSameTermAsMaster(t *testing.T) {
	jobs := map[time.Time]int{ // by the start of the term in the record
		noon:                 0,
		noon.Add(-time.Hour): 1,
	}
	for master, want := range jobs {
		c := configtest.Pair("lvs1")
		s := NewSet(&fakeDriver{Spec{Mode: Pulled, Name: "address"}})
		v := nodeview.View{
			Index: nodeview.NewIndex(c),
			Now:   noon,
			Roles: map[string]desired.Role{"edge": {State: vrrp.Master, Since: noon, Epoch: noon}},
		}
		s.Configure(c, noon)
		s.Resume(v, map[string]Taken{"edge": {At: master, Master: master}})
		got := s.Advance(v, oneMaster).Start
		if len(got) != want {
			t.Errorf("taken as the master since %v: %d jobs, want %d", master, len(got), want)
		}
	}
}

func TestBackupWantsTheUnitsOnlyIfThePolicyAsksForThem(t *testing.T) {
	for move, want := range map[policy.Action]string{policy.Ask: peermsg.Wanted, policy.Wait: peermsg.Away} {
		r := newBackup(t)
		r.view.Decisions = map[string]policy.Decision{"edge": {Action: move}}
		if got := r.Units(r.view)["edge"]; got != want {
			t.Errorf("move %v: it reports %q, want %q", move, got, want)
		}
	}
}

func TestUnitWaitsForTheFirstMessageOfAnotherNode(t *testing.T) {
	r := newBackup(t)
	r.Hear(r.view)
	r.view.Roles["edge"] = desired.Role{State: vrrp.Master}
	r.finishJobs(nil)
	const want = "unit, which has not stopped on the other node, cannot start"
	if got := r.Lacks(r.view)["edge"].String(); got != want {
		t.Errorf("it reports %q, want %q", got, want)
	}
	r.view.Now = noon.Add(peermsg.Silence)
	r.Hear(r.view)
	r.finishJobs(nil, "get unit")
}

func TestUnitDoesNotWaitForADeadMaster(t *testing.T) {
	r := newBackup(t)
	master := peermsg.Router{Name: "edge", State: "master", Priority: 200, Units: peermsg.Here}
	r.view.Peers = lvs2Reports(master, noon)
	r.Hear(r.view)
	r.view.Roles["edge"] = desired.Role{State: vrrp.Master, Reason: vrrp.ReasonMasterDown}
	r.finishJobs(nil, "get unit")
}

func TestUnitWaitsForTheAddress(t *testing.T) {
	r := newBackup(t, &fakeDriver{Spec{Mode: Pulled, Name: "address"}})
	r.hear(peermsg.Away)
	r.view.Roles["edge"] = desired.Role{State: vrrp.Master}
	r.finishJobs(errors.New("the cloud refuses"), "get address")
	r.view.Now = r.Next()
	r.finishJobs(nil, "get address", "get unit")
}
