package director

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// Clients must not write to a database that has become a replica, so the address does not wait for the units.
func TestDemotedLeaderReleasesTheAddressBeforeItsUnitsStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const unit = "pgbouncer.service"
		s := newSystemd()
		s.stuck = unit
		leader := checked
		leader.Leader = true
		n := startAlone(t, func(n *testNode) {
			n.config = trackedBy("lvs1", leader)
			n.config.VRRP[0].Units = []string{unit}
			n.answer = s.answersFor(n)
		})
		defer n.end()
		n.sendVerdict(leader.Target(), healthcheck.Up)
		settle(3 * election)
		s.wantRunning(t, "as the leader", unit, "")
		if !n.holdsVIP() {
			t.Fatal("the leader does not have the address")
		}

		demoted := healthcheck.Verdict{
			ID:     leader.Target(),
			Status: healthcheck.Down,
			Reason: healthcheck.ReasonNotLeader,
		}
		testenv.Must(t, n.atChecker.Send(checker.KindVerdict, demoted.ID, demoted))
		settle(100 * time.Millisecond)
		s.wantRunning(t, "while the unit does not stop", unit, "")
		if n.holdsVIP() {
			t.Error("the replica still has the address")
		}
		if state, reason := n.stateAndReason(); reason != vrrp.ReasonNotLeader {
			t.Errorf("the replica is %v because of %q, want %q", state, reason, vrrp.ReasonNotLeader)
		}
	})
}
