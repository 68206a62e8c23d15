package judge

import (
	"testing"
	"time"
)

func harm(e Exchange, steps ...Step) []Breach {
	return Record{Steps: steps, Exchanges: []Exchange{e}}.harmedClients()
}

func TestPlannedWorkAndSlipsFailNoRequest(t *testing.T) {
	for _, kind := range []Kind{Planned, Slip} {
		expect(t, harm(reset(9*s, 10*s, 10*s), step("failover", kind, 10*s)), Harmless, `after "failover", busy: reset`)
	}
}

func TestPlannedWorkLetsNoClientWait(t *testing.T) {
	slow := Exchange{Client: "slow", Since: 10 * s, Began: 10 * s, Ended: 15 * s}
	expect(t, harm(slow, step("failover", Planned, 10*s)), Harmless, "slow has waited for 5s")
}

func TestRepairOfASlipFailsNoRequest(t *testing.T) {
	breaches := harm(reset(21*s, 21*s, 21*s), step("close", Slip, 10*s), step("open", Recovery, 20*s))
	expect(t, breaches, Harmless, `after "open"`)
}

func TestFailureCostsWhatTheTimersAllow(t *testing.T) {
	after := func(e Exchange) []Breach { return harm(e, failure("crash", 10*s), step("boot", Recovery, 30*s)) }
	expectNone(t, after(reset(9*s, 10*s, 18*s)))
	expect(t, after(reset(9*s, 10*s, 19*s)), Prompt, "busy has waited for 9s")
	expect(t, after(reset(13*s, 13*s, 13*s)), Prompt, `after "crash"`)
	expect(t, after(reset(8*s, 8*s, 9*s)), Harmless, `after "the start"`)

	// An idle connection learns of the failure when it sends. One that has worked since must outlast the return.
	expectNone(t, after(reset(5*s, 40*s, 41*s)))
	expect(t, after(reset(5*s, 40*s, 45*s)), Prompt, "has waited for 5s")
	expect(t, after(reset(20*s, 40*s, 41*s)), Prompt, `after "boot"`)
}

func TestFailureExcusesOnlyConnectionsThroughTheFailedPart(t *testing.T) {
	elsewhere := reset(9*s, 10*s, 11*s)
	elsewhere.Server = "b"
	expect(t, harm(elsewhere, failure("a dies", 10*s)), Prompt, "busy: reset")
	unanswered := Exchange{Opens: true, Since: 11 * s, Began: 11 * s, Ended: 11 * s, Err: "refused"}
	expectNone(t, harm(unanswered, failure("a dies", 10*s)))
}

func TestConnectionsThatTheRecipeKeepsMayOnlyWait(t *testing.T) {
	crash := failure("crash", 10*s)
	crash.Cost.Kept = 2 * s
	e := reset(9*s, 10*s, 16*s)
	expect(t, harm(e, crash), Prompt, "busy: reset")
	young := e
	young.Opened = 8 * s
	expectNone(t, harm(young, crash))
	e.Err = ""
	expectNone(t, harm(e, crash))
}

func TestBlunderCostsTheTimeUntilItsRepair(t *testing.T) {
	steps := []Step{blunder("close", 10*s), step("open", Recovery, 30*s)}
	expectNone(t, harm(reset(32*s, 32*s, 34*s), steps...))
	expect(t, harm(reset(33*s, 33*s, 35*s), steps...), Prompt, `after "open"`)
}

func TestPeakDelaysAnswersAndItsMovesBreakConnections(t *testing.T) {
	peak := step("peak", Failure, 10*s)
	peak.Cost = Cost{Delay: 3 * s, MovesBreak: true}
	during := func(e Exchange) []Breach {
		r := Record{Steps: []Step{peak}, Watched: Period{Until: 60 * s}, Exchanges: []Exchange{e}}
		r.Addresses = []AddressChange{{At: 20 * s, Node: "b", Has: true}}
		return r.harmedClients()
	}
	expectNone(t, during(Exchange{Since: 30 * s, Began: 30 * s, Ended: 37 * s}))
	expect(t, during(Exchange{Since: 30 * s, Began: 30 * s, Ended: 38 * s}), Prompt, "has waited for 8s")
	expectNone(t, during(reset(19*s, 21*s, 21*s)))
	expect(t, during(reset(21*s, 22*s, 22*s)), Prompt, "busy: reset")
}

// withGap returns a record in which the steady client gets no answer for a time, from second 10.
func withGap(length time.Duration, steps ...Step) Record {
	r := Record{Steps: steps, Watched: Period{Until: 30 * s}, Machine: Machine{Margin: s / 5}}
	for at := Moment(0); at < 30*s; at += s / 10 {
		e := Exchange{Client: Steady, Opens: true, Began: at, Ended: at}
		if at > 10*s && at < 10*s+length {
			e.Err = "refused"
		}
		r.Exchanges = append(r.Exchanges, e)
	}
	return r
}

func TestGapIsBoundedByTheManualAndTheMargin(t *testing.T) {
	crash, failover := failure("crash", 10*s), step("failover", Planned, 10*s)
	expectNone(t, withGap(2200*time.Millisecond, crash).longGaps())
	expect(t, withGap(2300*time.Millisecond, crash).longGaps(), Prompt, "for 2.3s; the manual allows 2s")
	expectNone(t, withGap(200*time.Millisecond, failover).longGaps())
	expect(t, withGap(300*time.Millisecond, failover).longGaps(), Harmless, "for 300ms")
	expect(t, withGap(time.Hour, crash).longGaps(), Prompt, "for 20s")
	if got := withGap(2 * s).LongestGap(); got != 2*s {
		t.Errorf("the longest gap is %v, want 2s", got)
	}
}

func TestOnlyStallsWithinAGapAreSubtracted(t *testing.T) {
	r := withGap(3*s, failure("crash", 10*s))
	r.Machine.Stalls = []Period{{From: 11 * s, Until: 12 * s}}
	expectNone(t, r.longGaps())
	r.Machine.Stalls = []Period{{From: 8 * s, Until: 9 * s}, {From: 14 * s, Until: 15 * s}}
	expect(t, r.longGaps(), Prompt, "for 3s")
}

func TestDrainingConnectionsMayWaitForTheRepair(t *testing.T) {
	steps := []Step{failure("hang", 10*s), step("continue", Recovery, 30*s)}
	steps[0].Cost.Drains = true
	expectNone(t, harm(reset(9*s, 10*s, 31*s), steps...))
	expect(t, harm(reset(9*s, 10*s, 35*s), steps...), Prompt, "has waited for 25s")
	expect(t, harm(reset(20*s, 20*s, 21*s), steps...), Prompt, "busy: reset")
}

func TestFlowThatMovesMayLoseOneDatagram(t *testing.T) {
	drain := step("drain", Planned, 10*s)
	lost := reset(11*s, 11*s, 13*s)
	lost.InFlow = true
	expect(t, harm(lost, drain), Harmless, "reset")
	drain.Cost.MovesFlows = true
	expectNone(t, harm(lost, drain))
	lost.InFlow = false
	expect(t, harm(lost, drain), Harmless, "reset")
}
