package director

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

// These stories are too rare to be among the sequences that TestSimulatedPairs draws by default.

func TestUncheckedTrackerStillCountsAfterACrashInMaintenance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSimulation(t, 0)
		defer s.end()
		n := s.both[0]
		maintain := func(on bool) {
			if result, err := n.director.backend.Maintenance(s.operator(), api.MaintenanceRequest{On: on}); err != nil || !result.Done {
				t.Fatalf("maintenance %v: %+v, %v", on, result, err)
			}
		}
		s.powerOff(n)
		n.up, n.slow = true, true
		n.start()
		s.pass(3 * time.Second)
		maintain(true)
		s.crash(n)
		maintain(false)
		if s.pass(2 * election); n.holds() {
			t.Error("the node is master, although its tracker has had no result")
		}
		s.finishChecks(n)
		if s.pass(2 * election); !n.holds() {
			t.Error("the node is not master, although its tracker is up")
		}
	})
}

func TestRollbackNamesANodeThatWasAwayAllTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSimulation(t, 0)
		defer s.end()
		n := s.both[0]
		s.powerOff(n.other)
		if s.edit(n, s.fresh(n)); !s.send(n, false) {
			s.fail("the change was refused")
		}
		result := s.reconfigure(n, "rollback", api.ReconfigureRequest{Previous: true})
		if want := []api.Partnership{{Node: n.other.name, Problem: api.PartnerSilent}}; !result.Applied || !slices.Equal(result.Others, want) {
			s.fail("want a rollback that names %v", want)
		}
	})
}
