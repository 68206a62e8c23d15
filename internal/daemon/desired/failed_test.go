package desired

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

// verdictOf has a verdict for each letter: up, down, down and silent, and none.
var verdictOf = map[byte]healthcheck.Verdict{
	'u': {Status: healthcheck.Up},
	'd': {Status: healthcheck.Down},
	's': {Status: healthcheck.Down, Silent: true},
	'?': {},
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
	// Each word is the health, or the entries, of two servers. The words are 30 s apart.
	for name, c := range map[string]struct {
		health, want string
		change       func(*Inputs)
	}{
		"for the drain time, once":    {health: "uu ud ud ud ud", want: "12 10 10 1- 1-"},
		"again after a recovery":      {health: "ud uu ud ud ud", want: "10 12 10 10 1-"},
		"not if it is silent":         {health: "us ud", want: "1- 1-"},
		"until it falls silent":       {health: "ud us", want: "10 1-"},
		"from the end of a panic":     {health: "ud dd dd ud ud ud", want: "10 12 12 10 10 1-"},
		"while its check is replaced": {health: "ud u? ud", want: "10 10 1-"},
		"not with UDP":                {health: "ud", want: "1-", change: usesUDP},
		"in the drain of an operator": {health: "uu ud", want: "10 10", change: operatorDrains(time.Time{})},
		"not after that drain":        {health: "ud", want: "1-", change: operatorDrains(noon)},
	} {
		in := Inputs{Config: configtest.Pair("lvs1"), Now: noon}
		drainsOnFailure(in.Config)
		if c.change != nil {
			c.change(&in)
		}
		var got []string
		for health := range strings.FieldsSeq(c.health) {
			in.Health = map[string]healthcheck.Verdict{
				configtest.Web1: verdictOf[health[0]],
				configtest.Web2: verdictOf[health[1]],
			}
			state := Compute(in)
			got = append(got, entries(state.Pools[ServiceKeys(in.Config.Services[0])[0]]))
			in.Failed = state.Failed
			in.Now = in.Now.Add(30 * time.Second)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: the entries are %v, want %s", name, got, c.want)
		}
	}
}

func TestRemovedServerThatDrainsOnFailureLeavesOnlyIfSilent(t *testing.T) {
	for health, want := range map[byte]int{'d': 1, 's': 0} {
		in := removeSecond(drainsOnFailure)
		in.Health[configtest.Web2] = verdictOf[health]
		if _, left, _ := in.ComputeNext(nil); len(left) != want {
			t.Errorf("with %+v, %d servers drain, want %d", verdictOf[health], len(left), want)
		}
	}
}

func TestPanicDoesNotHideALostQuorum(t *testing.T) {
	in := Inputs{Config: configtest.Pair("lvs1")}
	in.Config.Services[0].Pool.Panic = 50
	for first, want := range map[byte]int{'u': 0, 'd': 1} {
		in.Health = map[string]healthcheck.Verdict{configtest.Web1: verdictOf[first], configtest.Web2: verdictOf['d']}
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
		health  string
		percent uint8
		panics  bool
	}{
		{"du", 1, false},
		{strings.Repeat("d", 200) + "u", 1, false},
		{"dd", 1, true},
		{"du", 2, true},
	} {
		members := servers(c.health)
		members[0].weight = 100
		pool := decidePool(config.Pool{Quorum: 1, Panic: c.percent}, members, QuorumMet, noon)
		if (pool.State == api.PoolPanic) != c.panics {
			t.Errorf("%s with %d%%: the pool is %s", c.health, c.percent, pool.State)
		}
	}
}
