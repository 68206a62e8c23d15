package healthcheck

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func target(id string, change ...func(*Target)) Target {
	t := Target{
		ID:      id,
		Type:    "tcp",
		Address: netip.MustParseAddrPort("192.0.2.1:80"),
		Every:   10 * time.Second,
		Timeout: time.Second,
		Rise:    2,
		Fall:    3,
	}
	for _, c := range change {
		c(&t)
	}
	return t
}

// simulation is a scheduler with a simulated clock.
type simulation struct {
	*scheduler
	t   *testing.T
	now time.Time
	out []Verdict // the verdicts that the last assign or step has published
}

func newSimulation(t *testing.T, limit int) *simulation {
	now := time.Unix(1000, 0)
	random := rand.New(rand.NewPCG(1, 1))
	s := newScheduler(now, limit, random, checkerCache{}.prepare)
	return &simulation{scheduler: s, t: t, now: now}
}

func (sim *simulation) assign(targets ...Target) { sim.out = sim.set(sim.now, targets, nil) }

// step advances the clock to the next deadline, and returns the entries to start.
func (sim *simulation) step() []*entry {
	sim.t.Helper()
	next, ok := sim.deadline()
	if !ok {
		sim.t.Fatal("nothing is due ever")
	}
	sim.now = next
	start, out := sim.advance(sim.now)
	sim.out = out
	return start
}

// check advances the clock until the check of id starts, and lets it end with r.
func (sim *simulation) check(id string, r Result) []Verdict {
	sim.t.Helper()
	for range 1000 {
		for _, e := range sim.step() {
			out := sim.finish(sim.now, e, e.run, r, time.Millisecond)
			if e.target.ID == id {
				return out
			}
		}
	}
	sim.t.Fatalf("%s is never checked", id)
	return nil
}

// checkReported is like check, for a result that must be reported with exactly one verdict.
func (sim *simulation) checkReported(id string, r Result) Verdict {
	sim.t.Helper()
	out := sim.check(id, r)
	if len(out) != 1 {
		sim.t.Fatalf("the result %+v gives out %+v, want one verdict", r, out)
	}
	return out[0]
}

var (
	pass   = Result{Outcome: Pass, Reason: ReasonConnected}
	refuse = Result{Outcome: Fail, Reason: ReasonRefused}
)

func TestEveryStatusChangeIsGivenOutWithItsReason(t *testing.T) {
	sim := newSimulation(t, 10)
	sim.assign(target("a"))
	begun := sim.now

	got := sim.check("a", refuse)
	want := []Verdict{{
		ID:       "a",
		Status:   Unknown,
		Since:    begun,
		Falling:  1,
		Checked:  sim.now,
		Reason:   ReasonRefused,
		Duration: time.Millisecond,
	}}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("first verdict (-want +got):\n%s", d)
	}
	sim.check("a", refuse)
	got = sim.check("a", refuse)
	want = []Verdict{{
		ID:       "a",
		Status:   Down,
		Since:    sim.now,
		Checked:  sim.now,
		Reason:   ReasonRefused,
		Duration: time.Millisecond,
	}}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("third verdict (-want +got):\n%s", d)
	}
	down := sim.now
	got = sim.check("a", pass)
	want = []Verdict{{
		ID:       "a",
		Status:   Down,
		Since:    down,
		Rising:   1,
		Checked:  sim.now,
		Reason:   ReasonConnected,
		Duration: time.Millisecond,
	}}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("fourth verdict (-want +got):\n%s", d)
	}
}

func TestARefreshComesAtMostOnceASecond(t *testing.T) {
	sim := newSimulation(t, 10)
	sim.assign(target("a", func(t *Target) { t.Every = 100 * time.Millisecond }))
	begun := sim.now
	var at []time.Time
	for sim.now.Sub(begun) < 10*time.Second {
		out := sim.check("a", pass)
		if len(out) > 0 {
			at = append(at, sim.now)
		}
	}
	if len(at) < 9 || len(at) > 11 {
		t.Errorf("%d verdicts in 10 s without a change, want about 10", len(at))
	}
	for i := 1; i < len(at); i++ {
		if gap := at[i].Sub(at[i-1]); gap < time.Second {
			t.Errorf("refreshed after %s, want at least 1s", gap)
		}
	}
	// A change is reported without that delay.
	sim.check("a", refuse)
	sim.check("a", refuse)
	out := sim.checkReported("a", refuse)
	if out.Status != Down {
		t.Errorf("at the third failure %+v is given out, want one verdict, down", out)
	}
}

func TestInconclusiveCheckKeepsStatus(t *testing.T) {
	sim := newSimulation(t, 10)
	sim.assign(target("a"))
	sim.check("a", pass)
	sim.check("a", refuse)
	sim.check("a", refuse)
	got := sim.checkReported("a", Result{Outcome: Inconclusive, Reason: ReasonResources})
	if got.Status != Up || got.Falling != 2 || got.Reason != ReasonResources {
		t.Errorf("verdict = %+v, want up, 2 failures, reason %q", got, ReasonResources)
	}
	got = sim.checkReported("a", Result{})
	if got.Status != Up || got.Falling != 2 {
		t.Errorf("after a result without an outcome: %+v, want up, 2 failures", got)
	}
	got = sim.checkReported("a", refuse)
	if got.Status != Down {
		t.Errorf("after the third failure: %+v, want down", got)
	}
}

func TestAnEqualSetChangesNothing(t *testing.T) {
	sim := newSimulation(t, 10)
	sim.assign(target("a"), target("b"))
	sim.check("a", pass)
	before := sim.verdicts()
	deadline := sim.timers[0].Due
	for range 3 {
		sim.now = sim.now.Add(time.Millisecond)
		sim.assign(target("b"), target("a"))
		if len(sim.out) != 0 {
			t.Errorf("an equal set gives out %+v", sim.out)
		}
	}
	if d := cmp.Diff(before, sim.verdicts()); d != "" {
		t.Errorf("verdicts after equal sets (-want +got):\n%s", d)
	}
	if got := sim.timers[0].Due; !got.Equal(deadline) {
		t.Errorf("the next check moved from %s to %s", deadline, got)
	}
}

// secondWithJitter is the longest wait for a check at an interval of one second.
const secondWithJitter = time.Second + time.Second/20

func TestOnlyChangedAddressResetsStatus(t *testing.T) {
	sim := newSimulation(t, 10)
	sim.assign(target("a"))
	sim.check("a", pass)
	sim.check("a", refuse)

	sim.assign(target("a", func(t *Target) {
		t.Fall = 2
		t.Every = time.Second
	}))
	if got := sim.verdicts()[0]; got.Status != Up || got.Falling != 1 {
		t.Errorf("after new thresholds: %+v, want up with 1 failure", got)
	}
	wait := sim.timers[0].Due.Sub(sim.now)
	if wait > secondWithJitter {
		t.Errorf("the next check comes after %s at an interval of 1s", wait)
	}
	got := sim.checkReported("a", refuse)
	if got.Status != Down {
		t.Errorf("second failure of two: %+v, want down", got)
	}

	sim.assign(target("a", func(t *Target) { t.Address = netip.MustParseAddrPort("192.0.2.2:80") }))
	want := Verdict{ID: "a", Status: Unknown, Since: sim.now}
	if d := cmp.Diff(want, sim.verdicts()[0]); d != "" {
		t.Errorf("after another address (-want +got):\n%s", d)
	}
	wait = sim.timers[0].Due.Sub(sim.now)
	if wait >= firstWithin {
		t.Errorf("the new address waits %s for its first check", wait)
	}
}

func TestKnownStatusIsMarkedUntilTheFirstResult(t *testing.T) {
	sim := newSimulation(t, 10)
	earlier := time.Unix(500, 0)
	known := map[string]Verdict{
		"a": {ID: "a", Status: Up, Since: earlier, Checked: earlier, Reason: ReasonRefused, Falling: 2},
		"b": {ID: "b", Status: Unknown, Falling: 2},
		"c": {ID: "c", Status: Down, Since: earlier, Rising: -9},
	}
	sim.set(sim.now, []Target{target("a"), target("b"), target("c")}, known)
	want := []Verdict{
		{ID: "a", Status: Up, Known: true, Since: earlier, Checked: earlier, Reason: ReasonRefused, Falling: 2},
		{ID: "b", Status: Unknown, Since: sim.now},
		{ID: "c", Status: Down, Known: true, Since: earlier},
	}
	if d := cmp.Diff(want, sim.verdicts()); d != "" {
		t.Errorf("verdicts before any check (-want +got):\n%s", d)
	}
	start := sim.now
	got := sim.checkReported("a", pass)
	if got.Status != Up || !got.Since.Equal(earlier) {
		t.Errorf("first result of a: %+v, want up since %s", got, earlier)
	}
	if got.Known || got.Falling != 0 {
		t.Errorf("first result of a: %+v, want it confirmed, without failures", got)
	}
	if sim.now.Sub(start) > firstWithin {
		t.Errorf("a was checked after %s", sim.now.Sub(start))
	}
	// Known verdicts apply only to new targets.
	outdated := map[string]Verdict{"a": {ID: "a", Status: Down}}
	sim.set(sim.now, []Target{target("a"), target("b"), target("c")}, outdated)
	if got := sim.verdicts()[0].Status; got != Up {
		t.Errorf("a known status overrides a fresh one: %s", got)
	}
}

func TestAKnownStatusIsConfirmedAtOnce(t *testing.T) {
	sim := newSimulation(t, 10)
	quick := target("a", func(t *Target) { t.Every = 100 * time.Millisecond })
	known := map[string]Verdict{"a": {Status: Up}}
	sim.set(sim.now, []Target{quick}, known)
	got := sim.checkReported("a", Result{Outcome: Inconclusive})
	if !got.Known {
		t.Errorf("after an inconclusive check: %+v, want it only known", got)
	}
	got = sim.checkReported("a", pass)
	if got.Known {
		t.Errorf("after a pass within the same second: %+v, want it confirmed", got)
	}
}

func TestAShorterIntervalCountsAtOnce(t *testing.T) {
	sim := newSimulation(t, 10)
	hourly := func(t *Target) { t.Every = time.Hour }
	var targets []Target
	for _, id := range []string{"a", "b", "c", "d", "e"} {
		targets = append(targets, target(id, hourly))
	}
	sim.assign(targets...)
	endOfFirstRound := sim.base.Add(firstWithin)
	for sim.now.Before(endOfFirstRound) && len(sim.timers) > 0 {
		for _, e := range sim.step() {
			sim.finish(sim.now, e, e.run, pass, 0)
		}
	}
	for i := range targets {
		targets[i].Every = time.Second
		sim.assign(targets...)
		next, _ := sim.deadline()
		wait := next.Sub(sim.now)
		if wait > secondWithJitter {
			t.Errorf("the first of %d targets with an interval of 1s is due after %s", i+1, wait)
		}
		// No other entry is due this early.
		for _, e := range sim.step() {
			sim.finish(sim.now, e, e.run, pass, 0)
		}
	}
}

func TestTheFirstOfTwoTargetsWithOneIDCounts(t *testing.T) {
	sim := newSimulation(t, 10)
	second := target("a")
	second.Address = netip.MustParseAddrPort("192.0.2.2:80")
	sim.assign(target("a"), second)
	start := sim.step()
	if len(start) != 1 || start[0].target != target("a") {
		t.Errorf("%d checks start, want one of the first target", len(start))
	}
	if len(sim.timers) != 1 {
		t.Errorf("%d entries are on the timetable, want 1", len(sim.timers))
	}
}

func TestNoMoreChecksAtATimeThanTheLimit(t *testing.T) {
	sim := newSimulation(t, 2)
	sim.assign(target("a"), target("b"), target("c"), target("d"))
	sim.now = sim.now.Add(firstWithin)
	first, _ := sim.advance(sim.now)
	if len(first) != 2 || sim.heavy.running != 2 {
		t.Fatalf("%d checks start with two places", len(first))
	}
	if more, _ := sim.advance(sim.now); len(more) != 0 {
		t.Fatalf("%d more checks start with all places taken", len(more))
	}
	sim.finish(sim.now, first[0], first[0].run, pass, 0)
	more, _ := sim.advance(sim.now)
	if len(more) != 1 {
		t.Fatalf("%d checks start for one free place", len(more))
	}
	// Removing a running and a waiting target frees one place, and must not start either of them.
	last := sim.heavy.waiting[0].target.ID
	sim.assign(more[0].target, first[0].target)
	if sim.heavy.running != 1 {
		t.Errorf("%d checks count as running after the removal, want 1", sim.heavy.running)
	}
	if start, _ := sim.advance(sim.now); len(start) != 0 {
		t.Errorf("removed target %s (%s) starts", start[0].target.ID, last)
	}
}

// A busy host shows nothing about a file or a process.
func TestLateLocalCheckKeepsStatus(t *testing.T) {
	sim := newSimulation(t, 1)
	sim.local = map[string]bool{"file": true}
	sim.assign(target("a", func(t *Target) {
		t.Type = "file"
		t.Options = `{"path":"/drain"}`
		t.Fall = 1
	}))
	sim.check("a", pass)
	sim.step()
	for _, detail := range []string{"the check did not return in time", "the previous check has not returned yet"} {
		sim.step()
		got := sim.verdicts()[0]
		if got.Status != Up || got.Falling != 0 {
			t.Errorf("verdict = %+v, want up, without failures", got)
		}
		if got.Reason != ReasonCannot || got.Detail != detail {
			t.Errorf("verdict = %+v, want the reason %q and the detail %q", got, ReasonCannot, detail)
		}
	}
}

func TestStuckCheckFailsAndIsNotRepeated(t *testing.T) {
	sim := newSimulation(t, 1)
	sim.assign(target("a", func(t *Target) { t.Fall = 2 }))
	stuck := sim.step()[0]
	cancelled := false
	stuck.cancel = func() { cancelled = true }
	begun := sim.now

	start := sim.step()
	if len(start) != 0 || !cancelled {
		t.Fatalf("at the bound %d checks start, cancelled = %v; want 0, true", len(start), cancelled)
	}
	if took := sim.now.Sub(begun); took != time.Second+abandonAfter {
		t.Errorf("abandoned after %s, want %s", took, time.Second+abandonAfter)
	}
	if len(sim.out) != 1 {
		t.Fatalf("verdicts = %+v, want one", sim.out)
	}
	if sim.out[0].Reason != ReasonTimeout || sim.out[0].Falling != 1 {
		t.Errorf("verdict = %+v, want one failure by timeout", sim.out)
	}
	if sim.heavy.running != 0 {
		t.Errorf("the abandoned check holds a place")
	}
	start = sim.step()
	if len(start) != 0 {
		t.Fatal("a second check of a target starts although the first one has not returned")
	}
	if len(sim.out) != 1 || sim.out[0].Status != Down {
		t.Errorf("verdict = %+v, want down by the second timeout", sim.out)
	}
	// If the stuck check returns, its result is ignored, but the target is checked again.
	out := sim.finish(sim.now, stuck, stuck.run, pass, time.Hour)
	if len(out) != 0 {
		t.Errorf("a late result gives out %+v", out)
	}
	if got := sim.verdicts()[0]; got.Status != Down || got.Rising != 0 {
		t.Errorf("a late result counts: %+v", got)
	}
	start = sim.step()
	if len(start) != 1 {
		t.Errorf("after its return %d checks start, want 1", len(start))
	}
}

func TestTheResultOfARemovedTargetIsIgnored(t *testing.T) {
	sim := newSimulation(t, 10)
	sim.assign(target("a"))
	old := sim.step()[0]
	cancelled := false
	old.cancel = func() { cancelled = true }
	sim.assign()
	if !cancelled {
		t.Error("the check of the removed target continues")
	}
	sim.assign(target("a"))
	out := sim.finish(sim.now, old, old.run, pass, 0)
	if len(out) != 0 {
		t.Errorf("the old result gives out %+v", out)
	}
	if got := sim.verdicts()[0].Status; got != Unknown {
		t.Errorf("the new target is %s by the old one's result", got)
	}
}

func TestInvalidTargetIsNotCheckedAndHasTheReason(t *testing.T) {
	tests := []struct {
		change func(*Target)
		detail string
	}{
		{func(t *Target) { t.ID = "" }, "target without an id"},
		{func(t *Target) { t.Type = "smoke" }, fmt.Sprintf(`type "smoke": unknown (allowed: %v)`, Types())},
		{func(t *Target) { t.Options = `{"sned_hex":"00"}` },
			`options of type "tcp": reading the options: json: unknown field "sned_hex"`},
		{func(t *Target) { t.Options = Encode(TCP{Send: Hex("x")}) },
			`options of type "tcp": send_hex without expect_hex: the reply would be ignored`},
		{func(t *Target) { t.Address = netip.AddrPort{} }, "address invalid AddrPort: not an address with a port"},
		{func(t *Target) { t.Address = netip.MustParseAddrPort("192.0.2.1:0") },
			"address 192.0.2.1:0: not an address with a port"},
		{func(t *Target) { t.Every = time.Millisecond }, "every 1ms: shorter than 10ms"},
		{func(t *Target) { t.Timeout = 0 }, "timeout 0s: must be more than 0"},
		{func(t *Target) { t.Rise = 0 }, "rise 0: less than 1"},
		{func(t *Target) { t.Fall = -1 }, "fall -1: less than 1"},
	}
	for _, tt := range tests {
		t.Run(tt.detail, func(t *testing.T) {
			sim := newSimulation(t, 10)
			bad := target("a", tt.change)
			sim.assign(bad)
			want := []Verdict{{ID: bad.ID, Status: Unknown, Since: sim.now, Reason: ReasonInvalid, Detail: tt.detail}}
			if d := cmp.Diff(want, sim.out); d != "" {
				t.Errorf("verdicts (-want +got):\n%s", d)
			}
			if _, ok := sim.deadline(); ok {
				t.Error("it is on the timetable")
			}
			sim.assign(bad)
			if len(sim.out) != 0 {
				t.Errorf("set again it gives out %+v", sim.out)
			}
			// A repaired target is checked, and one that is broken again is not.
			sim.assign(target("a"))
			start := sim.step()
			if len(start) != 1 {
				t.Errorf("%d checks start after it was mended", len(start))
			}
			sim.assign(bad)
			if _, ok := sim.deadline(); ok || sim.heavy.running != 0 {
				t.Error("it is on the timetable again")
			}
		})
	}
}

// A light check has no goroutine that could hang, so it always ends at its timeout.
func TestLightChecksEndAtTheirTimeout(t *testing.T) {
	sim := newSimulation(t, 1)
	sim.isLight = func(t Target) bool { return t.ID != "heavy" }
	sim.light.limit = 2
	sim.assign(target("heavy"), target("a"), target("b"), target("c"))
	var start []*entry
	for len(start) < 3 {
		start = append(start, sim.step()...)
	}
	if sim.heavy.running != 1 || sim.light.running != 2 {
		t.Fatalf("%d heavy and %d light checks run, want 1 and 2: each kind has its own bound",
			sim.heavy.running, sim.light.running)
	}
	var first *entry
	for _, e := range start {
		earliest := first == nil || e.begun.Before(first.begun)
		if e.light && earliest {
			first = e
		}
	}
	ended := false
	first.cancel = func() { ended = true }
	for !ended {
		start = sim.step()
	}
	if want := first.begun.Add(first.target.Timeout); !sim.now.Equal(want) {
		t.Errorf("given up %s after its begin, want its timeout", sim.now.Sub(first.begun))
	}
	if first.verdict.Reason != ReasonTimeout || first.stuck || len(start) != 1 {
		t.Errorf("judged %q, stuck = %v, and %d checks start in its place; want a timeout, false, 1",
			first.verdict.Reason, first.stuck, len(start))
	}
}
