package desired

import (
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	isUp      = healthcheck.Up
	isDown    = healthcheck.Down
	isUnknown = healthcheck.Unknown
)

// servers returns members with a weight of 1 each.
func servers(health ...healthcheck.Status) []member {
	return slicesx.Map(health, func(h healthcheck.Status) member { return member{weight: 1, health: h} })
}

// absent replaces the weight of a server that has no entry.
const absent = -1

// entries returns the weights of a pool's entries.
func entries(p Pool) []int {
	return slicesx.Map(p.Entries, func(e Entry) int {
		if !e.In {
			return absent
		}
		return int(e.Weight)
	})
}

var sorryServer = &config.Real{Address: configtest.VIP.Prefix.Addr().Next(), Weight: 1}

func TestPoolPolicy(t *testing.T) {
	asksForHalf := member{weight: 1, health: healthcheck.Up, share: healthcheck.Percent(50)}
	drainedAndDown := member{weight: 1, health: healthcheck.Down, mode: draining}
	tests := map[string]struct {
		policy  config.Pool
		members []member
		before  Quorum
		state   api.PoolState
		entries []int
	}{
		"all up": {
			policy:  config.Pool{Quorum: 1},
			members: servers(isUp, isUp),
			before:  QuorumMet,
			state:   api.PoolOK,
			entries: []int{1, 1},
		},
		"down is removed": {
			policy:  config.Pool{Quorum: 1, OnFailure: "remove"},
			members: servers(isUp, isDown),
			before:  QuorumMet,
			state:   api.PoolOK,
			entries: []int{1, absent},
		},
		"down is quiesced": {
			policy:  config.Pool{Quorum: 1, OnFailure: "quiesce"},
			members: servers(isUp, isDown),
			before:  QuorumMet,
			state:   api.PoolOK,
			entries: []int{1, 0},
		},
		"not judged is out": {
			policy:  config.Pool{Quorum: 1, OnFailure: "quiesce"},
			members: servers(isUp, isUnknown),
			before:  QuorumMet,
			state:   api.PoolOK,
			entries: []int{1, absent},
		},
		"quorum by weight": {
			policy:  config.Pool{Quorum: 3},
			members: []member{{weight: 2, health: healthcheck.Up}, {weight: 1, health: healthcheck.Up}},
			before:  QuorumUndecided,
			state:   api.PoolOK,
			entries: []int{2, 1},
		},
		"quorum lost": {
			policy:  config.Pool{Quorum: 2},
			members: servers(isUp, isDown),
			before:  QuorumMet,
			state:   api.PoolBelow,
			entries: []int{1, absent},
		},
		"open at the start": {
			policy:  config.Pool{Quorum: 2, Sorry: sorryServer},
			members: servers(isUp, isUnknown),
			before:  QuorumUndecided,
			state:   api.PoolUndecided,
			entries: []int{1, absent},
		},
		"lost at the start": {
			policy:  config.Pool{Quorum: 2},
			members: servers(isUp, isDown, isUnknown, isDown),
			before:  QuorumUndecided,
			state:   api.PoolUndecided,
			entries: []int{1, absent, absent, absent},
		},
		"never met": {
			policy:  config.Pool{Quorum: 3},
			members: servers(isUp, isDown, isUnknown, isDown),
			before:  QuorumUndecided,
			state:   api.PoolBelow,
			entries: []int{1, absent, absent, absent},
		},

		"within the hysteresis, met": {
			policy:  config.Pool{Quorum: 3, Hysteresis: 1},
			members: servers(isUp, isUp, isDown, isDown),
			before:  QuorumMet,
			state:   api.PoolOK,
			entries: []int{1, 1, absent, absent},
		},
		"below the hysteresis": {
			policy:  config.Pool{Quorum: 3, Hysteresis: 1},
			members: servers(isUp, isDown, isDown, isDown),
			before:  QuorumMet,
			state:   api.PoolBelow,
			entries: []int{1, absent, absent, absent},
		},
		"within the hysteresis, lost": {
			policy:  config.Pool{Quorum: 3, Hysteresis: 1},
			members: servers(isUp, isUp, isUp, isDown),
			before:  QuorumLost,
			state:   api.PoolBelow,
			entries: []int{1, 1, 1, absent},
		},
		"above the hysteresis": {
			policy:  config.Pool{Quorum: 3, Hysteresis: 1},
			members: servers(isUp, isUp, isUp, isUp),
			before:  QuorumLost,
			state:   api.PoolOK,
			entries: []int{1, 1, 1, 1},
		},

		"sorry": {
			policy:  config.Pool{Quorum: 2, Sorry: sorryServer, OnFailure: "remove"},
			members: servers(isUp, isDown),
			before:  QuorumMet,
			state:   api.PoolSorry,
			entries: []int{0, absent},
		},
		"sorry comes before panic": {
			policy:  config.Pool{Quorum: 2, Sorry: sorryServer, Panic: 60, OnFailure: "remove"},
			members: servers(isUp, isDown),
			before:  QuorumMet,
			state:   api.PoolSorry,
			entries: []int{0, absent},
		},
		"panic without a quorum": {
			policy:  config.Pool{Quorum: 2, Panic: 60},
			members: servers(isUp, isDown),
			before:  QuorumMet,
			state:   api.PoolPanic,
			entries: []int{1, 1},
		},
		"panic with a quorum": {
			policy:  config.Pool{Quorum: 1, Panic: 50, Sorry: sorryServer},
			members: servers(isUp, isDown, isDown, isDown),
			before:  QuorumMet,
			state:   api.PoolPanic,
			entries: []int{1, 1, 1, 1},
		},
		"no panic at the threshold": {
			policy:  config.Pool{Quorum: 1, Panic: 50},
			members: servers(isUp, isDown),
			before:  QuorumMet,
			state:   api.PoolOK,
			entries: []int{1, absent},
		},
		"panic with no server up": {
			policy:  config.Pool{Quorum: 1, Panic: 50},
			members: servers(isDown, isDown),
			before:  QuorumMet,
			state:   api.PoolPanic,
			entries: []int{1, 1},
		},
		"not judged is no panic": {
			policy:  config.Pool{Quorum: 1, Panic: 50},
			members: servers(isUnknown, isUnknown, isUnknown),
			before:  QuorumUndecided,
			state:   api.PoolUndecided,
			entries: []int{absent, absent, absent},
		},
		"not judged is out in panic": {
			policy:  config.Pool{Quorum: 1, Panic: 70},
			members: servers(isUnknown, isDown, isDown),
			before:  QuorumMet,
			state:   api.PoolPanic,
			entries: []int{absent, 1, 1},
		},

		"a share of 0 is no quorum": {
			policy:  config.Pool{Quorum: 1},
			members: []member{{weight: 1, health: healthcheck.Up, share: healthcheck.Percent(0)}},
			before:  QuorumMet,
			state:   api.PoolBelow,
			entries: []int{0},
		},
		"half of each is enough": {
			policy:  config.Pool{Quorum: 1},
			members: []member{asksForHalf, asksForHalf},
			before:  QuorumUndecided,
			state:   api.PoolOK,
			entries: []int{1, 1},
		},
		"drained": {
			policy:  config.Pool{Quorum: 1},
			members: append(servers(isUp), member{weight: 1, health: healthcheck.Up, mode: draining}),
			before:  QuorumMet,
			state:   api.PoolOK,
			entries: []int{1, 0},
		},
		"drained and down": {
			policy:  config.Pool{Quorum: 1, OnFailure: "remove"},
			members: append(servers(isUp), drainedAndDown),
			before:  QuorumMet,
			state:   api.PoolOK,
			entries: []int{1, absent},
		},
		"taken out": {
			policy:  config.Pool{Quorum: 1},
			members: append(servers(isUp), member{weight: 1, health: healthcheck.Up, mode: excluded}),
			before:  QuorumMet,
			state:   api.PoolOK,
			entries: []int{1, absent},
		},
		"drained servers are no panic": {
			policy:  config.Pool{Quorum: 1, Panic: 50},
			members: append(servers(isUp), drainedAndDown, drainedAndDown, drainedAndDown),
			before:  QuorumMet,
			state:   api.PoolOK,
			entries: []int{1, absent, absent, absent},
		},
	}
	for name, c := range tests {
		p := decidePool(c.policy, c.members, c.before, noon)
		if p.State != c.state || !slices.Equal(entries(p), c.entries) {
			t.Errorf("%s: %s with entries %v, want %s with %v", name, p.State, entries(p), c.state, c.entries)
		}
		below := c.state == api.PoolBelow || c.state == api.PoolSorry
		if c.state != api.PoolPanic && p.Below() != below {
			t.Errorf("%s: below its quorum: %v in state %s", name, p.Below(), p.State)
		}
		wantSorry := c.state == api.PoolSorry
		if p.Sorry != wantSorry {
			t.Errorf("%s: the sorry server serves: %v in state %s", name, p.Sorry, p.State)
		}
	}
}

func TestSlowStart(t *testing.T) {
	policy := config.Pool{Quorum: 1, SlowStart: 20 * time.Second}
	secondCameUp := func(ago time.Duration) []member {
		m := servers(isUp, isUp)
		m[1].upSince = noon.Add(-ago)
		return m
	}
	tests := []struct {
		ago    time.Duration
		weight uint32
		next   time.Duration // from noon; 0 is never
	}{
		{0, 5, time.Second},
		{999 * time.Millisecond, 5, time.Millisecond},
		{time.Second, 10, time.Second},
		{19500 * time.Millisecond, 100, 500 * time.Millisecond},
		{20 * time.Second, 100, 0},
		{-time.Hour, 5, time.Second}, // the clock was set back
	}
	for _, c := range tests {
		p := decidePool(policy, secondCameUp(c.ago), QuorumMet, noon)
		want := Entry{In: true, Weight: c.weight, Full: 100, Health: healthcheck.Up}
		var next time.Time
		if c.next == 0 {
			want.Full = 0
		} else {
			next = noon.Add(c.next)
		}
		if got := p.Entries[1]; got != want || !p.Next.Equal(next) {
			t.Errorf("%v after it came up: %+v, next step at %v; want %+v at %v", c.ago, got, p.Next, want, next)
		}
		got := p.Entries[0]
		if got != (Entry{In: true, Weight: 100, Health: healthcheck.Up}) {
			t.Errorf("the other server has %+v, want the full weight of 100", got)
		}
		if p.Up != 200 {
			t.Errorf("weights of %d are up, want 200: a slow start is no missing server", p.Up)
		}
	}
}

func TestSlowStartKeepsTheProportionsOfLargeWeights(t *testing.T) {
	members := []member{{weight: 30000, health: healthcheck.Up}, {weight: 10000, health: healthcheck.Up}}
	p := decidePool(config.Pool{Quorum: 1, SlowStart: time.Minute}, members, QuorumMet, noon)
	a := p.Entries[0].Weight
	b := p.Entries[1].Weight
	if a != 60000 || b != 20000 {
		t.Errorf("weights %d and %d, want 60000 and 20000", a, b)
	}
}

func drawMember(t *rapid.T) member {
	statuses := []healthcheck.Status{healthcheck.Up, healthcheck.Down, healthcheck.Unknown}
	modes := []mode{serving, serving, serving, draining, excluded} // most members serve
	m := member{
		weight: uint32(rapid.IntRange(0, maxWeight).Draw(t, "weight")),
		health: rapid.SampledFrom(statuses).Draw(t, "health"),
		mode:   rapid.SampledFrom(modes).Draw(t, "mode"),
	}
	if rapid.Bool().Draw(t, "asks") {
		percent := rapid.IntRange(0, healthcheck.MaxPercent).Draw(t, "percent")
		m.share = healthcheck.Percent(percent)
	}
	if rapid.Bool().Draw(t, "rose") {
		secondsAgo := rapid.IntRange(-10, 100).Draw(t, "seconds ago")
		ago := time.Duration(secondsAgo) * time.Second
		m.upSince = noon.Add(-ago)
	}
	return m
}

func drawPolicy(t *rapid.T) config.Pool {
	quorum := rapid.IntRange(1, 100000).Draw(t, "quorum")
	hysteresis := rapid.IntRange(0, quorum-1).Draw(t, "hysteresis")
	onFailure := rapid.SampledFrom([]config.OnFailure{"remove", "quiesce"}).Draw(t, "on_failure")
	slowStartSeconds := rapid.IntRange(0, 60).Draw(t, "slow_start")
	panicPercent := rapid.IntRange(0, 100).Draw(t, "panic")
	policy := config.Pool{
		Quorum:     uint32(quorum),
		Hysteresis: uint32(hysteresis),
		OnFailure:  onFailure,
		SlowStart:  time.Duration(slowStartSeconds) * time.Second,
		Panic:      uint8(panicPercent),
	}
	if rapid.Bool().Draw(t, "has a sorry server") {
		policy.Sorry = sorryServer
	}
	return policy
}

func TestPoolProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		members := rapid.SliceOfN(rapid.Custom(drawMember), 1, 6).Draw(t, "members")
		policy := drawPolicy(t)
		before := rapid.SampledFrom([]Quorum{QuorumUndecided, QuorumMet, QuorumLost}).Draw(t, "before")
		p := decidePool(policy, members, before, noon)

		for i, m := range members {
			entry := p.Entries[i]
			available := m.health == healthcheck.Up && m.mode == serving
			deservesWeight := available && !p.Sorry && m.share.Of(m.weight) > 0
			mustBeOut := m.mode == excluded || m.health == healthcheck.Unknown
			switch {
			case entry.Weight > maxWeight || entry.Full > maxWeight:
				t.Fatalf("member %d has %+v", i, entry)
			case mustBeOut && entry.In:
				t.Fatalf("member %d is in the pool: %+v", i, m)
			case m.mode == draining && entry.Weight > 0:
				t.Fatalf("member %d drains with weight %d", i, entry.Weight)
			case m.health == healthcheck.Down && entry.Weight > 0 && p.State != api.PoolPanic:
				t.Fatalf("member %d is down and has weight %d in state %s", i, entry.Weight, p.State)
			case p.Sorry && entry.Weight > 0:
				t.Fatalf("member %d has weight %d in addition to the sorry server", i, entry.Weight)
			case available && !entry.In:
				t.Fatalf("member %d is up and lost its entry", i)
			case deservesWeight && entry.Weight == 0:
				t.Fatalf("member %d is up and gets nothing", i)
			}
		}
		overdue := !p.Next.IsZero() && !p.Next.After(noon)
		if overdue {
			t.Fatalf("the next step is at %v, %v ago", p.Next, noon.Sub(p.Next))
		}
		// The same input gives the same result.
		again := decidePool(policy, members, p.Quorum, noon)
		if !reflect.DeepEqual(again, p) {
			t.Fatalf("decided again:\n got %+v\nwant %+v", again, p)
		}
		// One more server that is up never loses the quorum.
		for i := range members {
			if p.Quorum == QuorumMet && members[i].health != healthcheck.Up {
				better := slices.Clone(members)
				better[i].health = healthcheck.Up
				better[i].share = healthcheck.Share{}
				if decidePool(policy, better, p.Quorum, noon).Below() {
					t.Fatalf("the quorum is lost when member %d comes up", i)
				}
			}
		}
	})
}

// TestRampIsBounded follows a ramp to its end.
func TestRampIsBounded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		slowStart := rapid.Int64Range(int64(time.Second), int64(time.Hour)).Draw(t, "slow_start")
		policy := config.Pool{Quorum: 1, SlowStart: time.Duration(slowStart)}
		weight := rapid.IntRange(1, maxWeight).Draw(t, "weight")
		m := []member{{weight: uint32(weight), health: healthcheck.Up, upSince: noon}}
		now := noon
		last := uint32(0)
		for range rampSteps + 1 {
			p := decidePool(policy, m, QuorumMet, now)
			if p.Entries[0].Weight < last || p.Entries[0].Weight == 0 {
				t.Fatalf("weight %d after %d", p.Entries[0].Weight, last)
			}
			last = p.Entries[0].Weight
			if p.Next.IsZero() {
				if now.Sub(noon) < policy.SlowStart {
					t.Fatalf("the ramp of %v is over after %v", policy.SlowStart, now.Sub(noon))
				}
				return
			}
			now = p.Next
		}
		t.Fatalf("no end after %d steps", rampSteps+1)
	})
}

func TestSorryServerIsInTheTableWhileTheQuorumIsLost(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Services[0].Pool.Sorry = sorryServer
	down := map[string]healthcheck.Verdict{
		configtest.Web1: {Status: healthcheck.Down},
		configtest.Web2: {Status: healthcheck.Down},
	}
	got := Compute(Inputs{Config: c, Roles: master(), Health: down, Now: noon})
	sorryKey := ipvsctl.DestKey{Address: sorryServer.Address, Port: 80}
	want := []ipvsctl.Dest{{Key: sorryKey, Forward: ipvsctl.DR, Weight: 1}}
	if !reflect.DeepEqual(got.Table[0].Dests, want) {
		t.Errorf("destinations %+v, want only the sorry server: %+v", got.Table[0].Dests, want)
	}
	back := Compute(Inputs{Config: c, Roles: master(), Health: up(configtest.Web1), Pools: got.Pools, Now: noon})
	d := back.Table[0].Dests
	if len(d) != 1 || d[0].Key.Address != c.Services[0].Real[0].Address {
		t.Errorf("destinations %+v with one server up, want only that one", d)
	}
}

func TestPoolIsDecidedOnABackupToo(t *testing.T) {
	c := configtest.Pair("lvs2")
	down := map[string]healthcheck.Verdict{
		configtest.Web1: {Status: healthcheck.Down},
		configtest.Web2: {Status: healthcheck.Down},
	}
	tests := map[string]struct {
		health map[string]healthcheck.Verdict
		below  bool
	}{
		"down":          {health: down, below: true},
		"one up":        {health: up(configtest.Web1), below: false},
		"nothing known": {health: nil, below: false},
	}
	for name, want := range tests {
		d := Compute(Inputs{Config: c, Roles: nil, Health: want.health, Now: noon})
		if got := d.Pools[configtest.WebKey].Below(); got != want.below {
			t.Errorf("%s: below its quorum: %v, want %v", name, got, want.below)
		}
	}
}

func TestComputeReturnsTimeOfNextStep(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Services[0].Pool.SlowStart = 20 * time.Second
	in := Inputs{
		Config:  c,
		Roles:   master(),
		Health:  up(configtest.Web1, configtest.Web2),
		Now:     noon,
		UpSince: map[string]time.Time{configtest.Web2: noon},
	}
	got := Compute(in)
	if w := got.Table[0].Dests; w[0].Weight != 100 || w[1].Weight != 10 {
		t.Errorf("weights %d and %d, want 100 and a twentieth of 200", w[0].Weight, w[1].Weight)
	}
	if want := noon.Add(time.Second); !got.Next.Equal(want) {
		t.Errorf("the next step is at %v, want %v", got.Next, want)
	}
}

func TestFallbackOfAPoolWithoutServers(t *testing.T) {
	for name, test := range map[string]struct {
		policy config.Pool
		want   map[string]Fallback
	}{
		"none":           {config.Pool{Quorum: 1}, nil},
		"a sorry server": {config.Pool{Quorum: 1, Sorry: sorryServer}, map[string]Fallback{"web": {"192.0.2.101"}}},
	} {
		c := configtest.Pair("lvs1")
		c.Services[0].Pool = test.policy
		pools := Compute(Inputs{Config: c, Health: healthOfWeb(failing, failing)}).Pools
		if got := Fallbacks(c, pools); !maps.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}
