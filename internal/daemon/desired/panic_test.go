package desired

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

var refusing = healthcheck.Verdict{Status: healthcheck.Down, Reason: healthcheck.ReasonRefused}

// poolAfter plays the verdicts of the two servers of configtest.Pair, a pause apart, and returns the last pool.
func poolAfter(c *config.Config, pause time.Duration, steps ...[2]healthcheck.Verdict) Pool {
	in := Inputs{Config: c, Now: noon}
	var last [2]healthcheck.Verdict
	for _, step := range steps {
		for i := range step {
			step[i].Since = in.Now
			if step[i].Status == last[i].Status {
				step[i].Since = last[i].Since
			}
		}
		last = step
		targets := NewProbes(c).Targets
		in.Health = map[string]healthcheck.Verdict{targets[0].ID: step[0], targets[1].ID: step[1]}
		state := Compute(in)
		in.Failed = state.Failed
		in.Pools = state.Pools
		in.Now = in.Now.Add(pause)
	}
	return in.Pools[configtest.WebKey]
}

func TestPanicLeavesOutOnlyDeadServers(t *testing.T) {
	type steps = [][2]healthcheck.Verdict
	tests := map[string]struct {
		steps     steps
		pause     time.Duration
		checkPort uint16
		used      bool // the second server
	}{
		"a machine that is off": {steps: steps{{passing, silent}, {failing, silent}}, pause: deadAfter},
		"a crashed process":     {steps: steps{{passing, refusing}, {failing, refusing}}, pause: deadAfter},
		"throughout the panic":  {steps: steps{{passing, silent}, {failing, silent}, {silent, silent}}, pause: time.Hour},
		"although the last panic used it": {
			steps: steps{{failing, silent}, {passing, silent}, {failing, silent}}, pause: deadAfter / 2,
		},

		"a broken health page": {steps: steps{{passing, failing}, {failing, failing}}, pause: time.Hour, used: true},
		"a crashed health agent": {
			steps: steps{{passing, refusing}, {failing, refusing}}, pause: time.Hour, checkPort: 8081, used: true,
		},
		"a backlog that has just filled": {
			steps: steps{{passing, silent}, {silent, silent}}, pause: deadAfter - 1, used: true,
		},
		"a backlog that stays full": {steps: steps{{silent, silent}, {silent, silent}}, pause: time.Hour, used: true},
		"a machine that answers again": {
			steps: steps{{passing, silent}, {failing, silent}, {failing, failing}}, pause: time.Hour, used: true,
		},
	}
	policies := []config.OnFailure{config.RemoveOnFailure, config.DrainOnFailure, config.QuiesceOnFailure}
	for name, test := range tests {
		for _, onFailure := range policies {
			c := configtest.Pair("lvs1")
			drainsOnFailure(c)
			c.Services[0].Pool.OnFailure = onFailure
			c.Services[0].Checks[0].Port = test.checkPort
			pool := poolAfter(c, test.pause, test.steps...)
			weights := entries(pool)
			if pool.State != api.PoolPanic || weights[0] != 1 || (weights[1] > 0) != test.used {
				t.Errorf("%s, with %s: the pool is %s with the weights %v", name, onFailure, pool.State, weights)
			}
		}
	}
}

func TestPoolDoesNotPanicOverDeadServers(t *testing.T) {
	c := configtest.Pair("lvs1")
	drainsOnFailure(c)
	in := Inputs{
		Config:    c,
		Health:    healthOfWeb(passing, silent),
		Failed:    FailedDests{{Service: configtest.WebKey, Dest: dest("12"), CutAt: noon}},
		Overrides: Overrides{{Service: "web", Real: "192.0.2.11", Override: api.Override{What: api.OverrideDisable}}},
		Now:       noon,
	}
	pool := Compute(in).Pools[configtest.WebKey]
	if pool.State != api.PoolBelow || !slices.Equal(entries(pool), []int{absent, absent}) {
		t.Errorf("the pool is %s with the weights %v, want it empty and below its quorum", pool.State, entries(pool))
	}
}

func TestFrozenServerIsCutAfterAMinuteByDefault(t *testing.T) {
	c := configtest.Pair("lvs1")
	drainsOnFailure(c)
	c.Services[0].Pool.Drain = time.Hour
	frozen := [2]healthcheck.Verdict{passing, failing}
	for derived, want := range map[bool]int{true: absent, false: 0} {
		c.Services[0].Pool.Derived.Drains = derived
		if got := entries(poolAfter(c, time.Minute, frozen, frozen))[1]; got != want {
			t.Errorf("derived %v: the weight is %d, want %d", derived, got, want)
		}
	}
}
