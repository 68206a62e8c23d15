package judge

import (
	"slices"
	"testing"
)

func untruths(r Record) []Breach {
	return slices.DeleteFunc(r.Breaches(), func(b Breach) bool { return b.Rule != Truthful })
}

func agreed(at Moment, claim Claim) Reading {
	return Reading{At: at, Node: "a", Status: claim, Metrics: claim, Log: claim, OK: true, Verdict: "OK"}
}

// withOutage returns a record in which no client can connect from second 20 to second 60. An old connection works.
func withOutage(readings ...Reading) Record {
	r := Record{Steps: []Step{blunder("close", 20*s), step("open", Recovery, 60*s)}, Readings: readings}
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
	expectNone(t, untruths(withOutage(agreed(34*s, Redundant), agreed(35*s, NotServed), agreed(36*s, Unknown))))
	expect(t, untruths(withOutage(agreed(35*s, Redundant))), Truthful, "no client can connect")
	onlyMetrics := agreed(35*s, NotServed)
	onlyMetrics.Metrics = Served
	expect(t, untruths(withOutage(onlyMetrics)), Truthful, "metrics: served")
}

func TestGreenMayPrecedeTheClientsAfterARepair(t *testing.T) {
	r := withOutage(agreed(59*s, Redundant))
	expect(t, untruths(r), Truthful, "no client can connect")
	r.Steps[1] = step("open", Recovery, 58*s)
	expectNone(t, untruths(r))
}

func TestNoAlarmWithoutAnOutage(t *testing.T) {
	expectNone(t, untruths(withOutage(agreed(74*s, NotServed), agreed(75*s, Served))))
	expect(t, untruths(withOutage(agreed(75*s, NotServed))), Truthful, "all clients are served")
}

func TestAClientThatWaitsIsNotServed(t *testing.T) {
	r := Record{
		Steps:     []Step{blunder("close", 20*s), step("open", Recovery, 60*s)},
		Exchanges: []Exchange{{Opens: true, Ended: 19 * s}, {Opens: true, Since: 20 * s, Began: 20 * s, Ended: 61 * s}},
		Readings:  []Reading{agreed(30*s, NotServed)},
	}
	expectNone(t, untruths(r))
	r.Readings = []Reading{agreed(35*s, Redundant)}
	expect(t, untruths(r), Truthful, "no client can connect")
}

func TestStatusMetricsAndLogAgree(t *testing.T) {
	differing := func(at Moment) Reading {
		r := agreed(at, Redundant)
		r.Log = Served
		return r
	}
	expectNone(t, untruths(Record{Readings: []Reading{differing(0), differing(15 * s)}}))
	expectNone(t, untruths(Record{Readings: []Reading{differing(0), agreed(8*s, Served), differing(16 * s)}}))
	changed := differing(16 * s)
	changed.Status = NotServed
	expectNone(t, untruths(Record{Readings: []Reading{differing(0), changed, agreed(20*s, Served)}}))
	expect(t, untruths(Record{Readings: []Reading{differing(0), differing(16 * s)}}), Truthful, "log: served")
}

func TestChatHearsOfAnOutage(t *testing.T) {
	unsent := func(at Moment) Reading {
		r := agreed(at, NotServed)
		r.Chat = Served
		return r
	}
	expect(t, untruths(withOutage(unsent(40*s))), Truthful, "no client can connect")
	expect(t, untruths(Record{Readings: []Reading{unsent(0), unsent(16 * s)}}), Truthful, "chat: served")
}

func TestNodeThatStartsMayLagToo(t *testing.T) {
	before := agreed(10*s, Redundant)
	before.Log = Unknown
	after := before
	after.At = 90 * s
	after.Started = 76 * s
	after.Metrics = NotServed
	expectNone(t, untruths(withOutage(before, after)))
}

func TestStatusShowsTheHealthAfterTheLag(t *testing.T) {
	after := func(health Health, readings ...Reading) []Breach {
		stop := step("stop", Planned, 10*s)
		stop.Effect.Health = health
		return untruths(Record{Steps: []Step{stop}, Readings: readings})
	}
	warning := func(claim Claim) Reading {
		r := agreed(25*s, claim)
		r.Node = "b"
		r.OK = false
		return r
	}
	expectNone(t, after(Exposed, agreed(24*s, Redundant), warning(Served)))
	expect(t, after(Exposed, warning(Redundant)), Truthful, "the pair is not redundant")

	expectNone(t, after(Impaired, agreed(25*s, Redundant), warning(Redundant)))
	expect(t, after(Impaired, agreed(25*s, Redundant)), Truthful, "redundant with a warning")
	expect(t, after(Impaired, warning(Unknown)), Truthful, "redundant with a warning")
	expectNone(t, after(Unsteady, agreed(25*s, Redundant)))
	expect(t, after(Unsteady, warning(Unknown)), Truthful, "is redundant")

	expectNone(t, after(Sound, agreed(25*s, Redundant)))
	expect(t, after(Sound, warning(Redundant)), Truthful, "the pair is OK")
}

func TestOutageThatHaldirCannotSeeMayBeGreen(t *testing.T) {
	r := withOutage(agreed(35*s, Redundant))
	r.Steps[0].Effect.Health = Unseen
	expectNone(t, untruths(r))
}

func TestPanicIsAnAlarmAlthoughClientsAreServed(t *testing.T) {
	during := func(reading Reading) []Breach {
		r := withOutage(reading)
		r.Exchanges = slices.DeleteFunc(r.Exchanges, Exchange.failed)
		r.Steps[0].Effect.Health = Panicking
		return untruths(r)
	}
	expectNone(t, during(agreed(25*s, NotServed)))
	expect(t, during(agreed(40*s, Redundant)), Truthful, "in a panic")
	expect(t, during(agreed(75*s, NotServed)), Truthful, "all clients are served")
}

func TestADoubtfulOutageStillNeedsAWarning(t *testing.T) {
	r := withOutage(agreed(40*s, Redundant))
	r.Steps[0].Effect.Health = Doubtful
	expect(t, untruths(r), Truthful, string(Doubtful))
	r.Readings[0].OK = false
	expectNone(t, untruths(r))
}

func TestFaultsNameEachRuleAndStepOnce(t *testing.T) {
	faults := withOutage(agreed(40*s, Redundant), agreed(44*s, Redundant)).Faults()
	others := slices.DeleteFunc(slices.Clone(faults), func(f Fault) bool { return f == Fault{Rule: Truthful, Step: "close"} })
	if len(faults)-len(others) != 1 {
		t.Errorf("got %v, want one untruth after the first step", faults)
	}
}
