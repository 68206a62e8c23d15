package judge

import (
	"slices"
	"strings"
	"testing"
	"time"
)

const s = time.Second

// expect checks that a record has one breach, of this rule and with this text.
func expect(t *testing.T, r Record, rule Rule, text string) {
	t.Helper()
	got := r.Breaches()
	if len(got) != 1 || got[0].Rule != rule || !strings.Contains(got[0].Text, text) {
		t.Errorf("breaches: %v, want one of rule %d with %q", got, rule, text)
	}
}

func expectNone(t *testing.T, r Record) {
	t.Helper()
	if got := r.Breaches(); len(got) > 0 {
		t.Errorf("breaches: %v, want none", got)
	}
}

// step returns a step that takes no time, and to which the timers allow two seconds.
func step(name string, kind Kind, at Moment) Step {
	return Step{Name: name, Kind: kind, Began: at, Ended: at, Allowed: 2 * s}
}

func reset(since, began, ended Moment) Exchange {
	return Exchange{Client: "busy", Since: since, Began: began, Ended: ended, Err: "reset"}
}

func TestPlannedWorkAndSlipsFailNoRequest(t *testing.T) {
	for _, kind := range []Kind{Planned, Slip} {
		r := Record{Steps: []Step{step("failover", kind, 10*s)}, Exchanges: []Exchange{reset(9*s, 10*s, 10*s)}}
		expect(t, r, Harmless, `after "failover", busy: reset`)
	}
}

func TestRepairOfASlipFailsNoRequest(t *testing.T) {
	steps := []Step{step("close", Slip, 10*s), step("open", Recovery, 20*s)}
	expect(t, Record{Steps: steps, Exchanges: []Exchange{reset(21*s, 21*s, 21*s)}}, Harmless, `after "open"`)
}

func TestPlannedCommandSucceeds(t *testing.T) {
	r := Record{Steps: []Step{{Name: "drain", Kind: Planned, Err: "exit status 1"}}}
	expect(t, r, Harmless, "drain: exit status 1")
}

func TestOnlyPlannedWorkMustNotWarn(t *testing.T) {
	r := Record{
		Ready: 1 * s,
		Steps: []Step{step("reload", Planned, 1*s), step("crash", Failure, 10*s)},
		Log: []Line{
			{At: 0, Host: "a", Text: "level=WARN msg=alone"},
			{At: 1 * s, Host: "a", Text: "level=INFO msg=reloaded"},
			{At: 2 * s, Host: "a", Text: `level=WARN msg="real-time scheduling refused"`},
			{At: 3 * s, Host: "a", Text: "level=WARN msg=needless"},
			{At: 11 * s, Host: "b", Text: `level=WARN msg="took over"`},
		},
	}
	expect(t, r, Harmless, "a logs level=WARN msg=needless")
}

func TestFailureCostsWhatTheTimersAllow(t *testing.T) {
	after := func(e Exchange) Record {
		steps := []Step{step("crash", Failure, 10*s), step("boot", Recovery, 30*s)}
		return Record{Steps: steps, Exchanges: []Exchange{e}}
	}
	expectNone(t, after(reset(9*s, 10*s, 18*s)))
	expect(t, after(reset(9*s, 10*s, 19*s)), Prompt, "busy has waited for 9s")
	expect(t, after(Exchange{Client: "slow", Since: 9 * s, Began: 10 * s, Ended: 19 * s}), Prompt, "slow has waited")
	expect(t, after(reset(13*s, 13*s, 13*s)), Prompt, `after "crash"`)
	expect(t, after(reset(8*s, 8*s, 9*s)), Harmless, `after "the start"`)

	// An idle connection learns of the failure when it sends. One that has worked since must outlast the return.
	expectNone(t, after(reset(5*s, 40*s, 41*s)))
	expect(t, after(reset(5*s, 40*s, 45*s)), Prompt, "has waited for 5s")
	expect(t, after(reset(20*s, 40*s, 41*s)), Prompt, `after "boot"`)
}

func TestBlunderCostsTheTimeUntilItsRepair(t *testing.T) {
	r := Record{
		Steps:     []Step{step("close", Blunder, 10*s), step("open", Recovery, 30*s)},
		Exchanges: []Exchange{reset(20*s, 20*s, 22*s), reset(32*s, 32*s, 34*s)},
	}
	expectNone(t, r)
	r.Exchanges = append(r.Exchanges, reset(33*s, 33*s, 35*s))
	expect(t, r, Prompt, `after "open"`)
}

func agreed(at Moment, claim Claim) Reading {
	return Reading{At: at, Node: "a", Status: claim, Metrics: claim, Log: claim, Verdict: "OK"}
}

// withOutage returns a record in which no client can connect from second 20 to second 60. An old connection works.
func withOutage(readings ...Reading) Record {
	r := Record{Steps: []Step{step("close", Blunder, 20*s), step("open", Recovery, 60*s)}, Readings: readings}
	for at := Moment(0); at < 100*s; at += s {
		old := Exchange{Since: at, Began: at, Ended: at}
		fresh := Exchange{Opens: true, Since: at, Began: at, Ended: at}
		if at >= 20*s && at < 60*s {
			fresh.Err = "timeout"
		}
		r.Exchanges = append(r.Exchanges, old, fresh)
	}
	return r
}

func TestNoGreenDuringAnOutage(t *testing.T) {
	expectNone(t, withOutage(agreed(34*s, Redundant), agreed(35*s, NotServed), agreed(36*s, Unknown)))
	expect(t, withOutage(agreed(35*s, Redundant)), Truthful, "no client can connect")
	onlyMetrics := agreed(35*s, NotServed)
	onlyMetrics.Metrics = Served
	expect(t, withOutage(onlyMetrics), Truthful, "metrics: served")
}

func TestGreenMayPrecedeTheClientsAfterARepair(t *testing.T) {
	r := withOutage(agreed(59*s, Redundant))
	expect(t, r, Truthful, "no client can connect")
	r.Steps[1] = step("open", Recovery, 58*s)
	expectNone(t, r)
}

func TestNoAlarmWithoutAnOutage(t *testing.T) {
	expectNone(t, withOutage(agreed(74*s, NotServed), agreed(75*s, Served)))
	expect(t, withOutage(agreed(75*s, NotServed)), Truthful, "all clients are served")
}

func TestAClientThatWaitsIsNotServed(t *testing.T) {
	r := Record{
		Steps:     []Step{step("close", Blunder, 20*s), step("open", Recovery, 60*s)},
		Exchanges: []Exchange{{Opens: true, Ended: 19 * s}, {Opens: true, Since: 20 * s, Began: 20 * s, Ended: 61 * s}},
		Readings:  []Reading{agreed(30*s, NotServed)},
	}
	expectNone(t, r)
	r.Readings = []Reading{agreed(35*s, Redundant)}
	expect(t, r, Truthful, "no client can connect")
}

func TestStatusMetricsAndLogAgree(t *testing.T) {
	differing := func(at Moment) Reading {
		r := agreed(at, Redundant)
		r.Log = Served
		return r
	}
	expectNone(t, Record{Readings: []Reading{differing(0), differing(15 * s)}})
	expectNone(t, Record{Readings: []Reading{differing(0), agreed(8*s, Served), differing(16 * s)}})
	changed := differing(16 * s)
	changed.Status = NotServed
	expectNone(t, Record{Readings: []Reading{differing(0), changed, agreed(20*s, Served)}})
	expect(t, Record{Readings: []Reading{differing(0), differing(16 * s)}}, Truthful, "log: served")
}

func TestChatHearsOfAnOutage(t *testing.T) {
	unsent := func(at Moment) Reading {
		r := agreed(at, NotServed)
		r.Chat = Served
		return r
	}
	expect(t, withOutage(unsent(40*s)), Truthful, "no client can connect")
	expect(t, Record{Readings: []Reading{unsent(0), unsent(16 * s)}}, Truthful, "chat: served")
}

func TestNodeThatStartsMayLagToo(t *testing.T) {
	before := agreed(10*s, Redundant)
	before.Log = Unknown
	after := before
	after.At = 90 * s
	after.Started = 76 * s
	after.Metrics = NotServed
	expectNone(t, withOutage(before, after))
}

func TestPairEndsOKAndLeavesNothing(t *testing.T) {
	warning := agreed(10*s, Redundant)
	warning.Verdict = "Warning"
	expectNone(t, Record{Readings: []Reading{warning, agreed(20*s, Redundant)}})
	expect(t, Record{Readings: []Reading{agreed(0, Redundant), warning}}, Clean, `a says "Warning"`)
	expect(t, Record{Leftovers: []string{"a has a route"}}, Clean, "a has a route")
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
		Readings:  []Reading{agreed(5*s, Served), agreed(6*s, Served)},
		Log:       []Line{{At: 8 * s, Host: "b", Text: "level=INFO"}},
	}
	const want = `steps and clients | haldir
		1.0 s == failover |
		2.0 s | handed over
		3.0 s busy: reset |
		5.0 s | a says "OK" (status: served, metrics: served, log: served, chat: none)
		7.0 s busy: served again |
		8.0 s | b logs level=INFO`
	if got := r.Timeline(); !slices.Equal(strings.Fields(got), strings.Fields(want)) {
		t.Errorf("timeline:\n%s", got)
	}
}
