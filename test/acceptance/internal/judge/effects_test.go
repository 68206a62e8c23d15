package judge

import (
	"testing"
	"time"
)

// handover returns a record in which the address has to move from a to b within a second, at second 10.
func handover(changes ...AddressChange) Record {
	move := step("move", Planned, 10*s)
	move.Effect = Effect{Within: s, Holder: "b", Servers: []string{"b"}}
	addresses := append([]AddressChange{gets("a", 0)}, changes...)
	return Record{Steps: []Step{move}, Watched: Period{Until: 30 * s}, Addresses: addresses}
}

func completeHandover() Record { return handover(gets("b", 10*s+s/2), loses("a", 11*s)) }

func gets(node string, at Moment) AddressChange  { return AddressChange{At: at, Node: node, Has: true} }
func loses(node string, at Moment) AddressChange { return AddressChange{At: at, Node: node} }

func answer(server string, at Moment) Exchange {
	return Exchange{Server: server, Opens: true, Began: at, Ended: at}
}

func TestOnlyTheHolderHasTheAddressOnceTheEffectIsDue(t *testing.T) {
	expectNone(t, completeHandover().missedEffects())
	expect(t, handover(gets("b", 10*s+s/2)).missedEffects(), Effective, "on [a b], want b")
	expect(t, handover(loses("a", 11*s), gets("b", 12*s)).missedEffects(), Effective, "on [], want b")
	lostAgain := handover(gets("b", 10*s+s/2), loses("a", 11*s), loses("b", 20*s))
	expect(t, lostAgain.missedEffects(), Effective, "on [], want b")
}

func TestAddressMovesAsOftenAsExpected(t *testing.T) {
	const ms = time.Millisecond
	r := handover(gets("b", 10100*ms), loses("b", 10200*ms), gets("b", 10300*ms), loses("a", 11*s))
	expect(t, r.missedEffects(), Effective, "moves 2 times, want at most 1")
	r.Steps[0].Effect.Detour = Range{Least: 1, Most: 1}
	expectNone(t, r.missedEffects())
	r.Steps[0].Effect.Detour = Range{Least: 2, Most: 2}
	expect(t, r.missedEffects(), Effective, "moves 2 times, want at least 3")
}

func TestOnlyTheExpectedServersAnswerNewConnections(t *testing.T) {
	r := completeHandover()
	lingering := Exchange{Server: "a", Began: 20 * s, Ended: 20 * s}
	r.Exchanges = []Exchange{answer("a", 10*s+s/2), answer("b", 12*s), lingering}
	expectNone(t, r.missedEffects())
	r.Exchanges = append(r.Exchanges, answer("a", 21*s))
	expect(t, r.missedEffects(), Effective, "a answers a new connection")
}

func TestNewcomerAnswersInTime(t *testing.T) {
	r := completeHandover()
	r.Steps[0].Effect.Newcomer = "b"
	r.Exchanges = []Exchange{answer("b", 9*s), answer("b", 12*s)}
	expect(t, r.missedEffects(), Effective, "b gets no new connection")
	r.Exchanges = append(r.Exchanges, answer("b", 11*s))
	expectNone(t, r.missedEffects())
}

func TestOmissionIsAMissedEffect(t *testing.T) {
	r := completeHandover()
	r.Steps[0].Omission = "the last release still runs"
	expect(t, r.missedEffects(), Effective, "move: the last release still runs")
}

func TestStepThatWasNotWatchedDoesNotPass(t *testing.T) {
	r := completeHandover()
	r.Watched.Until = 11 * s
	expect(t, r.missedEffects(), Effective, "was not watched")
}
