package drill

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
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
		{vrrpstate.Backup, delay(29_800), "Waiting 30s (preempt_delay) for lvs1 to take the addresses back."},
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
