package director

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/handover"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// These stories are too rare to be among the sequences that TestSimulatedPairs draws by default.

func TestUncheckedTrackerStillCountsAfterACrashInMaintenance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSimulation(t, 0)
		defer s.end()
		n := s.both[0]
		maintain := func(on bool) {
			result, err := n.director.backend.Maintenance(s.operator(), api.MaintenanceRequest{On: on})
			if err != nil || !result.Done {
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
		s.pass(2 * election)
		if n.holdsVIP() {
			t.Error("the node is master, although its tracker has had no result")
		}
		s.finishChecks(n)
		s.pass(2 * election)
		if !n.holdsVIP() {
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
		s.edit(n, s.newVersion(n))
		applied := s.applyOnPair(n, false /* confirm */)
		if !applied {
			s.fail("the change was refused")
		}
		result := s.reconfigure(n, "rollback", api.ReconfigureRequest{Previous: true})
		want := []api.Partnership{{Node: n.other.name, Problem: api.PartnerSilent}}
		if !result.Applied || !slices.Equal(result.Others, want) {
			s.fail("want a rollback that names %v", want)
		}
	})
}

// The other node may fail at any time after its report, so the report must not wait for a timer.
func TestWaitingMaintenanceBeginsWhenTheOtherNodeReportsThatItCanServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSimulation(t, 0)
		defer s.end()
		for _, n := range s.both {
			s.powerOff(n)
		}
		for _, n := range s.both {
			n.up, n.slow = true, true
			n.start()
		}
		s.pass(3*time.Second + 7*time.Millisecond) // out of step with all timers
		n := s.both[0]
		go func() { _, _ = n.director.backend.Maintenance(s.operator(), api.MaintenanceRequest{On: true}) }()
		s.pass(time.Second + 11*time.Millisecond)
		if n.inMaintenance {
			s.fail("the node has entered maintenance before any node can serve")
		}
		s.finishChecks(n.other)
		for range 3000 {
			snapshot, err := handoverNode{n.director}.Snapshot(t.Context())
			testenv.Must(t, err)
			otherCan := func(member eligibility.Member) bool { return member.Node == n.other.name && member.CanTakeOver }
			edge := snapshot.Inputs.Facts().Routers[0]
			if slices.ContainsFunc(edge.Members, otherCan) {
				break
			}
			s.pass(time.Millisecond)
		}
		s.pass(0)
		if !n.inMaintenance {
			s.fail("the node still waits")
		}
	})
}

func TestMasterThatHasReportedItsHandoverDoesNotCountAsServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSimulation(t, 0)
		defer s.end()
		master, n := s.both[0], s.both[1]
		s.powerOff(n)
		n.up, n.slow = true, true
		n.start()
		s.pass(3 * time.Second)
		// The master waits in vain for a successor, and its last message is lost.
		time.AfterFunc(2500*time.Millisecond, func() { s.wire.setCut(true) })
		testenv.Must(t, master.stopDirector())
		s.unplug(master)
		master.killSpeaker()
		master.up = false
		s.finishChecks(n)
		result, err := n.director.backend.Maintenance(s.operator(), api.MaintenanceRequest{On: true})
		if err != nil || result.Done {
			t.Errorf("the maintenance of the only node: %+v, %v, want a refusal", result, err)
		}
	})
}

func TestEndOfAMaintenanceCallsOffOneThatWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSimulation(t, 0)
		defer s.end()
		n := s.both[0]
		s.powerOff(n)
		s.powerOff(n.other)
		n.up, n.slow = true, true
		n.start()
		s.pass(time.Second)
		ended := make(chan error, 2)
		for range cap(ended) { // the second one waits for its turn
			go func() {
				_, err := n.director.backend.Maintenance(s.operator(), api.MaintenanceRequest{On: true})
				ended <- err
			}()
		}
		s.pass(time.Second)
		ctx, cancel := context.WithTimeout(s.operator(), time.Second)
		defer cancel()
		result, err := n.director.backend.Maintenance(ctx, api.MaintenanceRequest{})
		if err != nil || !result.Done {
			t.Fatalf("maintenance off: %+v, %v", result, err)
		}
		for range cap(ended) {
			if err := <-ended; !errors.Is(err, handover.ErrCalledOff) {
				t.Errorf("maintenance on: %v, want %v", err, handover.ErrCalledOff)
			}
		}
	})
}

func TestLocalReloadNamesTheNodeThatNoLongerFollows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSimulation(t, 0)
		defer s.end()
		n := s.both[0]
		s.powerOff(n.other)
		s.edit(n, s.newVersion(n))
		applied := s.applyOnPair(n, true /* confirm */)
		if !applied {
			s.fail("the change was refused")
		}
		for _, want := range []bool{true, false} { // the second reload ends no promise
			s.edit(n, s.newVersion(n))
			losses := s.reconfigure(n, "reload", api.ReconfigureRequest{}).Losses
			warned := mentions(losses, n.other.name+" will no longer follow")
			if warned != want {
				s.fail("the losses are %q, want a warning: %v", losses, want)
			}
		}
	})
}
