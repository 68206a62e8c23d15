package status

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/hindrance"
)

func TestVerdictReplacesOnlyTheProblemThatItNames(t *testing.T) {
	const tracker = "tcp 127.0.0.1:80"
	down := func(node, name string) pairverdict.Cause {
		return pairverdict.Cause{Name: api.CauseTracker, Node: node, Hindrance: hindrance.Of(hindrance.ServerDown, name)}
	}
	router := api.RouterStatus{Trackers: []api.TrackerStatus{{Name: tracker, Effect: effectLast}}}
	s := api.Status{Node: "lvs1", Routers: []api.RouterStatus{router}}
	for cause, want := range map[pairverdict.Cause]int{
		down("lvs1", tracker):                      0,
		down("lvs2", tracker):                      1,
		down("lvs1", "tcp 127.0.0.1:8080"):         1,
		{Name: api.CauseMaintenance, Node: "lvs1"}: 1,
	} {
		problems := 0
		v := healthyView()
		v.trackingProblems(func(string, ...any) { problems++ }, &s, cause)
		if problems != want {
			t.Errorf("%d problems beside the cause %+v, want %d", problems, cause, want)
		}
	}
}
