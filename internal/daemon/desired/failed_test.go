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

var (
	passing   = healthcheck.Verdict{Status: healthcheck.Up}
	failing   = healthcheck.Verdict{Status: healthcheck.Down}
	silent    = healthcheck.Verdict{Status: healthcheck.Down, Silent: true}
	noVerdict = healthcheck.Verdict{}
)

// healthOfWeb returns the health of the two servers of configtest.Pair.
func healthOfWeb(first, second healthcheck.Verdict) map[string]healthcheck.Verdict {
	return map[string]healthcheck.Verdict{configtest.Web1: first, configtest.Web2: second}
}

func drainsOnFailure(c *config.Config) {
	c.Services[0].Pool = config.Pool{Quorum: 1, OnFailure: config.DrainOnFailure, Drain: time.Minute, Panic: 1}
}

func TestFailedServerDrains(t *testing.T) {
	operatorDrains := func(ended time.Time) func(*Inputs) {
		drain := api.Override{What: api.OverrideDrain, Ended: ended}
		return func(in *Inputs) { in.Overrides = Overrides{{Service: "web", Real: "192.0.2.12", Override: drain}} }
	}
	usesUDP := func(in *Inputs) { in.Config.Services[0].Protocol = "udp" }
	const serves, drains = 2, 0 // weights of the second server
	type step struct {
		first, second healthcheck.Verdict
		want          int // for the second server
	}
	for name, c := range map[string]struct {
		steps  []step // 30 s apart
		change func(*Inputs)
	}{
		"for the drain time, once": {steps: []step{
			{passing, passing, serves},
			{passing, failing, drains},
			{passing, failing, drains},
			{passing, failing, absent},
			{passing, failing, absent},
		}},
		"again after a recovery": {steps: []step{
			{passing, failing, drains},
			{passing, passing, serves},
			{passing, failing, drains},
			{passing, failing, drains},
			{passing, failing, absent},
		}},
		"not if it is silent": {steps: []step{
			{passing, silent, absent},
			{passing, failing, absent},
		}},
		"until it falls silent": {steps: []step{
			{passing, failing, drains},
			{passing, silent, absent},
		}},
		"from the end of a panic": {steps: []step{
			{passing, failing, drains},
			{failing, failing, serves},
			{failing, failing, serves},
			{passing, failing, drains},
			{passing, failing, drains},
			{passing, failing, absent},
		}},
		"while its check is replaced": {steps: []step{
			{passing, failing, drains},
			{passing, noVerdict, drains},
			{passing, failing, absent},
		}},
		"not with UDP": {change: usesUDP, steps: []step{
			{passing, failing, absent},
		}},
		"in the drain of an operator": {change: operatorDrains(time.Time{}), steps: []step{
			{passing, passing, drains},
			{passing, failing, drains},
		}},
		"not after that drain": {change: operatorDrains(noon), steps: []step{
			{passing, failing, absent},
		}},
	} {
		in := Inputs{Config: configtest.Pair("lvs1"), Now: noon}
		drainsOnFailure(in.Config)
		if c.change != nil {
			c.change(&in)
		}
		for i, s := range c.steps {
			in.Health = healthOfWeb(s.first, s.second)
			state := Compute(in)
			got := entries(state.Pools[ServiceKeys(in.Config.Services[0])[0]])
			if want := []int{1, s.want}; !slices.Equal(got, want) {
				t.Errorf("%s, step %d: the entries are %v, want %v", name, i, got, want)
			}
			in.Failed = state.Failed
			in.Now = in.Now.Add(30 * time.Second)
		}
	}
}

func TestEachFailedServerHasItsOwnDeadline(t *testing.T) {
	in := Inputs{Config: configtest.Pair("lvs1"), Health: healthOfWeb(failing, failing), Now: noon}
	drainsOnFailure(in.Config)
	in.Config.Services[0].Pool.Panic = 0
	in.Failed = FailedDests{{Service: configtest.WebKey, Dest: dest("12"), CutAt: noon}}
	state := Compute(in)
	got := entries(state.Pools[configtest.WebKey])
	if !slices.Equal(got, []int{0, absent}) || !state.Next.Equal(noon.Add(time.Minute)) {
		t.Errorf("the entries are %v until %v, want the first server to drain for a minute", got, state.Next)
	}
}

func TestRemovedServerThatDrainsOnFailureLeavesOnlyIfSilent(t *testing.T) {
	for health, want := range map[healthcheck.Verdict]int{failing: 1, silent: 0} {
		in := removeSecond(drainsOnFailure)
		in.Health[configtest.Web2] = health
		if _, left, _ := in.ComputeNext(nil); len(left) != want {
			t.Errorf("with %+v, %d servers drain, want %d", health, len(left), want)
		}
	}
}

func TestPanicDoesNotHideALostQuorum(t *testing.T) {
	in := Inputs{Config: configtest.Pair("lvs1")}
	in.Config.Services[0].Pool.Panic = 50
	for first, want := range map[healthcheck.Verdict]int{passing: 0, failing: 1} {
		in.Health = healthOfWeb(first, failing)
		pools := Compute(in).Pools
		unserved := Unserved(in.Config, pools, nil)
		fallbacks := Fallbacks(in.Config, pools)
		if pools[configtest.WebKey].State != api.PoolPanic || len(unserved) != want || len(fallbacks) != want {
			t.Errorf("%+v: unserved %v, fallbacks %v, want a panic and %d of each", pools, unserved, fallbacks, want)
		}
	}
}

func TestPanicOfOnePercentMeansThatNoServerIsUp(t *testing.T) {
	for _, c := range []struct {
		down, up int // numbers of servers
		percent  uint8
		panics   bool
	}{
		{down: 1, up: 1, percent: 1},
		{down: 200, up: 1, percent: 1},
		{down: 2, percent: 1, panics: true},
		{down: 1, up: 1, percent: 2, panics: true},
	} {
		members := append(slices.Repeat(servers(isDown), c.down), slices.Repeat(servers(isUp), c.up)...)
		members[0].weight = 100
		pool := decidePool(config.Pool{Quorum: 1, Panic: c.percent}, members, QuorumMet, noon)
		if (pool.State == api.PoolPanic) != c.panics {
			t.Errorf("%+v: the pool is %s", c, pool.State)
		}
	}
}
