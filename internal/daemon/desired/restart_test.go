package desired

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// firstHasWeight returns a table of the kernel with only the first server of configtest.Pair.
func firstHasWeight(weight uint32) ipvsctl.LiveTable {
	return liveWeb(ipvsctl.LiveDest{Key: dest("11"), Weight: weight})
}

func TestServerInTheKernelStaysUpAcrossARestart(t *testing.T) {
	drains := FailedDests{{Service: configtest.WebKey, Dest: dest("11"), CutAt: noon.Add(time.Minute)}}
	for name, test := range map[string]struct {
		live   ipvsctl.LiveTable
		failed FailedDests
		known  healthcheck.Verdict
		want   healthcheck.Status
	}{
		"in the table":           {live: firstHasWeight(1), want: isUp},
		"not in the table":       {live: liveWeb()},
		"known to be down":       {live: firstHasWeight(1), known: failing, want: isDown},
		"drains after a failure": {live: firstHasWeight(0), failed: drains},
	} {
		c := configtest.Pair("lvs1")
		health := healthOfWeb(test.known, noVerdict)
		NewProbes(c).AdoptPool(c.Services, test.live, test.failed, health, noon)
		if got := health[configtest.Web1].Status; got != test.want {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}

func TestSlowStartContinuesAfterARestart(t *testing.T) {
	for name, test := range map[string]struct {
		weight    uint32 // in the kernel, of 100
		health    healthcheck.Verdict
		overrides Overrides
		continues bool
	}{
		"at the first step": {weight: 5, health: passing, continues: true},
		"half way":          {weight: 50, health: passing, continues: true},
		"complete":          {weight: 100, health: passing},
		"not begun":         {weight: 0, health: passing},
		"down":              {weight: 50, health: failing},
		"drained":           {weight: 50, health: passing, overrides: overridden(api.Override{What: "drain"})},
	} {
		c := configtest.Pair("lvs1")
		c.Services[0].Pool.SlowStart = time.Minute
		in := Inputs{Config: c, Probes: NewProbes(c), Roles: master(), Overrides: test.overrides, Now: noon}
		in.Health = healthOfWeb(test.health, passing)
		in.UpSince = in.ResumeSlowStarts(firstHasWeight(test.weight))
		if continues := len(in.UpSince) > 0; continues != test.continues {
			t.Errorf("%s: the slow start continues: %v, want %v", name, continues, test.continues)
		}
		if got := weightIn(Compute(in).Table, dest("11")); test.continues && got != int(test.weight) {
			t.Errorf("%s: the weight jumps from %d to %d", name, test.weight, got)
		}
	}
}
