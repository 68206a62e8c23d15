package director

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/handover"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// masterAndBackup returns lvs1 as master and lvs2 as backup, both running.
func masterAndBackup(t *testing.T) (master, backup *testNode) {
	_, master, backup = newTwoNodes(t)
	master.start()
	backup.start()
	settle(2 * election)
	if !master.holdsVIP() || backup.holdsVIP() {
		t.Fatal("lvs1 is not the only one with the address")
	}
	return master, backup
}

// asUser returns a context for requests of this user.
func asUser(ctx context.Context, user string) context.Context {
	return api.WithCaller(ctx, func() api.Caller { return api.Caller{User: user} })
}

// wantFailedHandover checks that a result is not done, because its only handover has this problem.
func wantFailedHandover(t *testing.T, result api.FailoverResult, problem string) {
	t.Helper()
	if result.Done {
		t.Errorf("%+v, want that it is not done", result)
	}
	h := only(t, "handovers", result.Handovers)
	if h.Problem != problem {
		t.Errorf("the problem of the handover is %q, want %q", h.Problem, problem)
	}
}

// At any time, at least one node has the address. In the end only the peer has it, although this node has the higher
// priority and preempts.
func TestFailoverLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, backup := masterAndBackup(t)
		defer master.end()
		defer backup.end()
		type answer struct {
			result api.FailoverResult
			err    error
		}
		answered := make(chan answer, 1)
		go func() {
			alice := asUser(t.Context(), "alice")
			result, err := master.director.backend.Failover(alice, api.FailoverRequest{})
			answered <- answer{result, err}
		}()
		var got answer
		for waiting := true; waiting; {
			settle(time.Millisecond)
			if !master.holdsVIP() && !backup.holdsVIP() {
				t.Fatal("no node has the address")
			}
			select {
			case got = <-answered:
				waiting = false
				if master.holdsVIP() {
					t.Error("the handover is reported as done while the address is still here")
				}
			default:
			}
		}
		testenv.Must(t, got.err)
		h := only(t, "handovers", got.result.Handovers)
		if !got.result.Done || h.Problem != "" {
			t.Errorf("result %+v, want it done", got.result)
		}
		if h.To != "192.0.2.2" || h.Priority != 100 {
			t.Errorf("handover %+v, want it to 192.0.2.2 with priority 100", h)
		}
		if got.result.By.User != "alice" {
			t.Errorf("asked by %v, want alice", got.result.By)
		}
		// The successor waits for its skew time, with priority 100.
		took := h.Took.Duration()
		if took < 609*time.Millisecond || took > 720*time.Millisecond {
			t.Errorf("it took %v, want the successor's skew time and the linger", took)
		}
		settle(time.Minute)
		if master.holdsVIP() || !backup.holdsVIP() {
			t.Error("the better node took its role back")
		}

		// A crash of a process must not bring the role back.
		master.killSpeaker()
		<-master.speakerEnded
		master.startSpeaker()
		settle(10 * time.Second)
		master.killDirector()
		master.startDirector()
		settle(10 * time.Second)
		if state, _ := master.role(); state != vrrp.Backup {
			t.Errorf("lvs1 is %v after its processes crashed, want backup", state)
		}

		// Hand the role back.
		result, err := backup.director.backend.Failover(t.Context(), api.FailoverRequest{Routers: []string{"edge"}})
		if err != nil || !result.Done {
			t.Errorf("handing back: %+v, %v", result, err)
		}
		if !master.holdsVIP() || backup.holdsVIP() {
			t.Error("the role was not handed back")
		}
	})
}

// The node keeps the address all the time.
func TestFailoverWithoutSuccessorChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		result, err := n.director.backend.Failover(t.Context(), api.FailoverRequest{})
		testenv.Must(t, err)
		wantFailedHandover(t, result, "no other node took over within 4s: this node stays master")
		settle(10 * time.Second)
		wantCalls(t, n.host, "a failover without a successor", "announce 192.0.2.100")
		if state, _ := n.role(); state != vrrp.Master {
			t.Errorf("lvs1 is %v, want master", state)
		}
	})
}

func TestFailoverRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, backup := masterAndBackup(t)
		defer master.end()
		defer backup.end()
		wantRefusal := func(n *testNode, want string, routers ...string) {
			t.Helper()
			result, err := n.director.backend.Failover(t.Context(), api.FailoverRequest{Routers: routers})
			if err != nil || result.Done || !strings.Contains(result.Refused, want) {
				t.Errorf("result %+v, %v, want it refused: %s", result, err, want)
			}
		}
		wantRefusal(backup, "master of no virtual router")
		wantRefusal(backup, "not master of edge", "edge")
		_, err := master.director.backend.Failover(t.Context(), api.FailoverRequest{Routers: []string{"inner"}})
		const unknown = `unknown virtual router "inner" (known: edge)`
		if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), unknown) {
			t.Errorf("an unknown router: %v", err)
		}
		_, err = master.director.backend.Failover(t.Context(), api.FailoverRequest{Routers: []string{"lvs2"}})
		if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "lvs2 is a node, not a virtual router") {
			t.Errorf("the name of a node: %v", err)
		}
		single := configtest.Pair("lvs1")
		single.VRRP[0].Priorities.ByNode = map[string]uint8{"lvs1": 150}
		master.reload(single)
		wantRefusal(master, "the priority of edge lists only this node")
		if state, _ := master.role(); state != vrrp.Master {
			t.Errorf("lvs1 is %v, want master", state)
		}
	})
}

// In maintenance a node does not take over, even if its peer dies.
func TestMaintenanceHoldsAcrossRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, backup := masterAndBackup(t)
		defer master.end()
		defer backup.end()
		request := api.MaintenanceRequest{On: true, Reason: "new kernel"}
		alice := asUser(t.Context(), "alice")
		result, err := master.director.backend.Maintenance(alice, request)
		testenv.Must(t, err)
		if !result.Done || result.Maintenance == nil || len(result.Handovers) != 1 {
			t.Fatalf("result %+v", result)
		}
		if master.holdsVIP() || !backup.holdsVIP() {
			t.Error("the peer has not taken over")
		}
		wantMaintenance := func(when string) {
			t.Helper()
			status, err := master.director.backend.Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			m := status.Maintenance
			if m == nil {
				t.Fatalf("%s: no maintenance", when)
			}
			asOrdered := m.By.User == "alice" && m.Reason == "new kernel"
			if !asOrdered || !m.Since.Equal(result.Maintenance.Since) {
				t.Errorf("%s: maintenance %+v, want the maintenance that alice started", when, m)
			}
			if r := status.Routers[0]; r.State != vrrpstate.Init || r.Ineligible != "maintenance" {
				t.Errorf("%s: the router is %s, ineligible %q", when, r.State, r.Ineligible)
			}
		}
		wantMaintenance("at once")
		if err := master.stopDirector(); err != nil {
			t.Fatal(err)
		}
		master.killSpeaker()
		<-master.speakerEnded
		master.restarted = false
		backup.killSpeaker()
		backup.killDirector()
		master.start()
		settle(time.Minute)
		wantMaintenance("after a restart")
		if master.holdsVIP() {
			t.Error("it took over when the peer died")
		}

		result, err = master.director.backend.Maintenance(t.Context(), api.MaintenanceRequest{})
		testenv.Must(t, err)
		if !result.Done || result.Maintenance != nil || result.WasOff {
			t.Errorf("off: %+v", result)
		}
		result, err = master.director.backend.Maintenance(t.Context(), api.MaintenanceRequest{})
		if err != nil || !result.Done || !result.WasOff {
			t.Errorf("off again: %+v, %v; want that there was none", result, err)
		}
		settle(election)
		if !master.holdsVIP() {
			t.Error("it does not take part again")
		}
		file := filepath.Join(master.director.StateDir, handover.MaintenanceFile)
		if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the file is still there: %v", err)
		}
	})
}

func TestMaintenanceIsRefusedWhereTheNodeIsNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		result, err := n.director.backend.Maintenance(t.Context(), api.MaintenanceRequest{On: true})
		refused := err == nil && !result.Done && result.Maintenance == nil
		if !refused || result.Refused != "this node is still needed" || len(result.Handovers) != 1 {
			t.Errorf("result %+v, %v, want it refused", result, err)
		}
		file := filepath.Join(n.director.StateDir, handover.MaintenanceFile)
		if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the file is there: %v", err)
		}
		if !n.holdsVIP() {
			t.Error("the address is gone")
		}
		result, err = n.director.backend.Maintenance(t.Context(), api.MaintenanceRequest{On: true, Force: true})
		if err != nil || !result.Done || n.holdsVIP() {
			t.Errorf("by force: %+v, %v, the address is here: %v", result, err, n.holdsVIP())
		}
	})
}

// Without a file, the node would forget the maintenance at a reboot.
func TestMaintenanceThatCannotBeSavedChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, backup := masterAndBackup(t)
		defer master.end()
		defer backup.end()
		// A file instead of the folder has the same effect as a full disk.
		if err := os.RemoveAll(master.director.StateDir); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(master.director.StateDir, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := master.director.backend.Maintenance(t.Context(), api.MaintenanceRequest{On: true})
		if err == nil || !strings.HasPrefix(err.Error(), "nothing was changed: writing ") {
			t.Errorf("err = %v", err)
		}
		settle(time.Second)
		if state, _ := master.role(); state != vrrp.Master {
			t.Errorf("lvs1 is %v, want master", state)
		}
	})
}

func TestMaintenanceIsKnownBeforeTheFirstConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newSingleNode(t)
		file := filepath.Join(n.state, handover.MaintenanceFile)
		if err := statefile.Save(file, api.Maintenance{Reason: "x"}); err != nil {
			t.Fatal(err)
		}
		n.start()
		defer n.end()
		settle(2 * election)
		if n.holdsVIP() {
			t.Error("it became master")
		}
	})
}

func TestInterruptedFailoverIsNotReportedAsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t) // without a peer
		defer n.end()
		ctx, interrupt := context.WithTimeout(t.Context(), 400*time.Millisecond)
		defer interrupt()
		result, err := n.director.backend.Failover(asUser(ctx, "alice"), api.FailoverRequest{})
		if err == nil || result.Done {
			t.Errorf("result %+v, %v, want an error", result, err)
		}
		settle(election)
		lines, _ := n.events(0)
		log := strings.Join(lines, "\n")
		if !strings.Contains(log, "operator failover: interrupted") {
			t.Errorf("events %q, want that the failover was interrupted", log)
		}
	})
}
