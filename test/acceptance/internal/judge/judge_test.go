package judge

import (
	"slices"
	"strings"
	"testing"
	"time"
)

const s = time.Second

// expect checks that the breaches are one, of this rule and with this text.
func expect(t *testing.T, got []Breach, rule Rule, text string) {
	t.Helper()
	if len(got) != 1 || got[0].Rule != rule || !strings.Contains(got[0].Text, text) {
		t.Errorf("breaches: %v, want one of rule %d with %q", got, rule, text)
	}
}

func expectNone(t *testing.T, got []Breach) {
	t.Helper()
	if len(got) > 0 {
		t.Errorf("breaches: %v, want none", got)
	}
}

// step returns a step that takes no time, and may cost nothing.
func step(name string, kind Kind, at Moment) Step {
	return Step{Name: name, Kind: kind, Began: at, Ended: at}
}

// failure returns a failure of the server a, for which the manual allows two seconds.
func failure(name string, at Moment) Step {
	f := step(name, Failure, at)
	f.Cost = Cost{Outage: 2 * s, Through: []string{"a"}}
	return f
}

// blunder returns a failure that lasts until it is repaired.
func blunder(name string, at Moment) Step {
	f := failure(name, at)
	f.Cost.UntilRepair = true
	return f
}

func reset(since, began, ended Moment) Exchange {
	return Exchange{Client: "busy", Server: "a", Since: since, Began: began, Ended: ended, Err: "reset"}
}

func TestPlannedCommandSucceeds(t *testing.T) {
	r := Record{Steps: []Step{{Name: "drain", Kind: Planned, Err: "exit status 1"}}}
	expect(t, r.failedCommands(), Harmless, "drain: exit status 1")
}

func TestOnlyPlannedWorkMustNotWarn(t *testing.T) {
	r := Record{
		Watched: Period{From: 1 * s},
		Steps:   []Step{step("reload", Planned, 1*s), step("crash", Failure, 10*s)},
		Log: []Line{
			{At: 0, Host: "a", Text: "level=WARN msg=alone"},
			{At: 1 * s, Host: "a", Text: "level=INFO msg=reloaded"},
			{At: 2 * s, Host: "a", Text: `level=WARN msg="real-time scheduling refused"`},
			{At: 3 * s, Host: "a", Text: "level=WARN msg=needless"},
			{At: 11 * s, Host: "b", Text: `level=WARN msg="took over"`},
		},
	}
	expect(t, r.needlessWarnings(), Harmless, "a logs level=WARN msg=needless")
}

func TestPairEndsOKAndLeavesNothing(t *testing.T) {
	warning := agreed(10*s, Redundant)
	warning.OK = false
	warning.Verdict = "Warning"
	expectNone(t, Record{Readings: []Reading{warning, agreed(20*s, Redundant)}}.Breaches())
	expect(t, Record{Readings: []Reading{agreed(0, Redundant), warning}}.Breaches(), Clean, `a says "Warning"`)
	expect(t, Record{Leftovers: []string{"a has a route"}}.Breaches(), Clean, "a has a route")
}

func TestStallExplainsOnlyABreachThatItOverlaps(t *testing.T) {
	with := func(stall Period, exchanges ...Exchange) Record {
		return Record{Machine: Machine{Stalls: []Period{stall}, Tolerance: s / 5}, Exchanges: exchanges}
	}
	long := Period{From: 9 * s, Until: 10 * s}
	during, later := reset(10*s, 10*s, 10*s), reset(20*s, 20*s, 20*s)
	for name, c := range map[string]struct {
		record Record
		want   bool
	}{
		"a breach in a stall":    {with(long, during), true},
		"no breach":              {with(long), false},
		"a later breach":         {with(long, later), false},
		"both breaches":          {with(long, during, later), false},
		"a stall that is short":  {with(Period{From: 10*s - s/10, Until: 10 * s}, during), false},
		"a stall after a breach": {with(Period{From: 11 * s, Until: 12 * s}, during), false},
	} {
		if got := c.record.Inconclusive(); got != c.want {
			t.Errorf("with %s, inconclusive is %v", name, got)
		}
	}
}

func TestBrokenNamesEachRuleOnce(t *testing.T) {
	got := Broken([]Breach{{Rule: Clean}, {Rule: Harmless}, {Rule: Clean}})
	if !slices.Equal(got, []Rule{Harmless, Clean}) {
		t.Errorf("rules: %v", got)
	}
}

func TestTimelineShowsChangesSideBySide(t *testing.T) {
	r := Record{
		Steps:     []Step{{Name: "failover", Began: 1 * s, Ended: 2 * s, Output: "handed over\n"}},
		Exchanges: []Exchange{reset(0, 3*s, 3*s), reset(4*s, 4*s, 4*s), {Client: "busy", Ended: 7 * s}},
		Addresses: []AddressChange{{At: 2 * s, Node: "b", Has: true}},
		Readings:  []Reading{agreed(5*s, Served), agreed(6*s, Served)},
		Log:       []Line{{At: 8 * s, Host: "b", Text: "level=INFO"}},
	}
	for at := 9 * s; at < 11*s; at += s / 2 {
		r.Exchanges = append(r.Exchanges, Exchange{Client: Steady, Server: "b", Began: at})
	}
	const want = `steps and clients | haldir
		1.0 s == failover |
		2.0 s | handed over
		2.0 s -- b gets the address |
		3.0 s busy: reset |
		5.0 s | a says "OK" (status: served, metrics: served, log: served, chat: none)
		7.0 s busy: served again |
		8.0 s | b logs level=INFO
		9.0 s steady: b |`
	if got := r.Timeline(); !slices.Equal(strings.Fields(got), strings.Fields(want)) {
		t.Errorf("timeline:\n%s", got)
	}
}
