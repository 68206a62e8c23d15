package drill

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/simulate"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

func TestRecoveryNamesEachWaitOnce(t *testing.T) {
	const waiting = "Waiting for the pair to recover: "
	delay := func(left api.Milliseconds) *api.Wait { return &api.Wait{Reason: "higher", Left: left} }
	untested := &api.Wait{Reason: "untested", Left: 5000}
	steps := []struct {
		state vrrpstate.State
		wait  *api.Wait
		want  string
	}{
		{vrrpstate.Init, nil, waiting + "lvs1 has not rejoined the election for edge."},
		{vrrpstate.Init, nil, ""},
		{vrrpstate.Backup, untested, waiting + "lvs1 is backup for edge, but should be master."},
		{vrrpstate.Backup, delay(29_800), "Waiting 30s (preempt_delay) for lvs1 to take the VIPs back."},
		{vrrpstate.Backup, delay(20_000), ""},
		{vrrpstate.Backup, nil, ""},
	}
	var progress recoveryProgress
	for i, step := range steps {
		s := healthyStatus()
		s.Routers[0].State = step.state
		s.Routers[0].Nodes = []api.NodeRole{{Node: "lvs1", Wait: step.wait}}
		if got := progress.next(s, Left(Plan{}, healthyStatus(), s)); got != step.want {
			t.Errorf("step %d: %q, want %q", i, got, step.want)
		}
	}
}

func TestRecoveryOmitsTheVerdictOfAStartingNode(t *testing.T) {
	s := healthyStatus()
	s.Processes[0].Since = s.At
	const want = "Waiting for the pair to recover: haldir is starting on lvs1."
	if got := new(recoveryProgress).next(s, "lvs2 is silent"); got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestRecoveryOmitsTheVerdictOfANodeThatWasJustCutOff(t *testing.T) {
	s := healthyStatus()
	s.Pair = api.PairStatus{State: api.PairNotServed, Text: "Not served."}
	progress := recoveryProgress{reconnected: s.At}
	const waiting = "Waiting for the pair to recover: "
	if got, want := progress.next(s, s.Pair.Text), waiting+"lvs1 is reconnecting to the other node."; got != want {
		t.Errorf("right after the fault: %q, want %q", got, want)
	}
	s.At = s.At.Add(hearingTimeout)
	if got, want := progress.next(s, s.Pair.Text), waiting+s.Pair.Text; got != want {
		t.Errorf("later: %q, want %q", got, want)
	}
}

func TestRecoveryWaitsForANodeThatCatchesUp(t *testing.T) {
	election := simulate.Outcome{CatchUp: 65 * time.Second, Nodes: []simulate.Node{{MasterDown: 3 * time.Second}}}
	timers := timersOf(&config.Config{VRRP: []config.VRRP{{}}}, []simulate.Outcome{election})
	if want := 133 * time.Second; timers.Return != want {
		t.Errorf("the return may take %v, want %v", timers.Return, want)
	}

	s := healthyStatus()
	s.Routers[0].Nodes = []api.NodeRole{{Node: "lvs1", Wait: &api.Wait{Reason: "catching-up", Left: 68_000}}}
	const want = "Waiting 1m8s (health results and the connection table) for lvs1 to take the VIPs back."
	if got := new(recoveryProgress).next(s, "lvs1 is backup"); got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
