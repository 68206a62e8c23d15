package desired

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestPreviewAgreesWithThePool(t *testing.T) {
	for name, test := range map[string]struct {
		result healthcheck.Result
		health healthcheck.Status
		weight int
	}{
		"it passes":        {healthcheck.Result{Outcome: healthcheck.Pass}, isUp, 2},
		"it asks for half": {healthcheck.Result{Outcome: healthcheck.Pass, Share: healthcheck.Percent(50)}, isUp, 1},
		"it fails":         {healthcheck.Result{Outcome: healthcheck.Fail, Detail: "refused"}, isDown, absent},
	} {
		c := configtest.Pair("lvs1")
		p := NewProbes(c)
		health := healthOfWeb(passing, FirstVerdict(p.Targets[1], test.result, time.Second))
		got := Preview(c, p, health)[1]
		previewed := absent
		if got.In() {
			previewed = int(got.Weight)
		}
		loaded := entries(Compute(Inputs{Config: c, Health: health}).Pools[configtest.WebKey])[1]
		if previewed != test.weight || loaded != test.weight {
			t.Errorf("%s: weight %d in the preview and %d in the pool, want %d", name, previewed, loaded, test.weight)
		}
		want := CandidateCheck{
			Target: configtest.Web2, Health: test.health, Detail: test.result.Detail, Duration: time.Second,
		}
		if !slices.Equal(got.Checks, []CandidateCheck{want}) {
			t.Errorf("%s: checks %+v, want %+v", name, got.Checks, want)
		}
	}
}

func TestPreviewLeavesOutTrackersAndChecksThroughIPVS(t *testing.T) {
	c := throughVIP("dr")
	c.Services[0].Real[0].Checks = []config.Check{{Type: "tcp"}}
	c.VRRP[0].Track = []config.Tracker{trackedServer("proxy")}
	here, elsewhere := NewProbes(c).Here()
	if len(here) != 1 || here[0].ID != configtest.Web1 || len(elsewhere) != 1 {
		t.Errorf("here %+v, elsewhere %+v, want one server each", here, elsewhere)
	}
}
