package director

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// row is a story with its result, as a record has it. TestMoves checks that the records are true.
type row struct {
	story
	outcome
	between string // who has the address after the first event
	// alone is the result of the second event without a first one.
	alone outcome
}

func recordedRows(t *testing.T) (all []row) {
	firsts := occurrences(func(e event) place { return e.first })
	seconds := occurrences(func(e event) place { return e.second })
	for _, s := range setups {
		record := readRecord(t, s)
		for _, first := range firsts {
			for _, second := range seconds {
				l := row{story: story{s, first, second}}
				if result := record.results[l.key()]; result != "" {
					l.between, l.outcome = parseResult(result)
					_, l.alone = parseResult(record.results[story{s, firsts[0], second}.key()])
					all = append(all, l)
				}
			}
		}
	}
	return all
}

// has reports whether one of the two events has one of the names.
func (l row) has(names ...string) bool {
	return slices.Contains(names, l.first.name) || slices.Contains(names, l.second.name)
}

func (l row) weighs() bool { return l.setup.has(withNegative) || l.setup.has(withPositive) }

// exception is a kind of line in which a principle does not hold. docs/moves.md lists them for operators.
type exception struct {
	name    string
	applies func(row) bool
}

var (
	inAMaintenance = exception{"maintenance", func(l row) bool { return l.has("maintenance") }}
	nothingTracked = exception{"nothing tracked", func(l row) bool { return l.has("closed port", "empty pool") }}
	weightsIgnored = exception{"weights with preempt = false, or for the owner", func(l row) bool {
		return l.weighs() && (l.setup.has(withNoPreempt) || l.setup.has(withOwner)) && l.has("server dies", "server hangs")
	}}
	unknownLeader = exception{"a node that cannot tell whether it is the leader", func(l row) bool {
		return l.setup.has(withLeader) && l.has("no result")
	}}
	ownerReturns = exception{"the owner", func(l row) bool { return l.setup.has(withOwner) && l.holder == "lvs1" }}
	noMessages   = exception{"no messages", func(l row) bool { return l.setup.has(withSilence) }}
)

// principle is a rule for all rows that it concerns.
type principle struct {
	concerns   func(row) bool
	holds      func(row) bool
	exceptions []exception
}

func every(row) bool { return true }

func secondIs(names ...string) func(row) bool {
	return func(l row) bool { return slices.Contains(names, l.second.String()) }
}

// phaseMargin is how much an outage depends on the moment of the failure: an advert, a check and a message take a
// second each.
const phaseMargin = 2 * time.Second

var principles = map[string]principle{
	"clients are not left unserved beside a node that could serve": {
		concerns: every,
		holds:    func(l row) bool { return !l.needless },
		exceptions: []exception{inAMaintenance, nothingTracked, weightsIgnored, unknownLeader, {
			"no messages, and a tracker without a result or a planned move to a dead server",
			func(l row) bool { return noMessages.applies(l) && (l.has("no result") || l.second.isPlanned()) },
		}},
	},
	"the status then names the command that helps": {
		concerns:   func(l row) bool { return l.needless },
		holds:      func(l row) bool { return l.advice != "" },
		exceptions: []exception{noMessages, unknownLeader},
	},
	"an earlier planned step never makes a failure longer": {
		concerns:   func(l row) bool { return l.first.isPlanned() && !l.second.isPlanned() && !l.alone.lasting },
		holds:      func(l row) bool { return !l.lasting && l.unserved <= l.alone.unserved+phaseMargin },
		exceptions: []exception{inAMaintenance},
	},
	"a node whose tracker has no result gives way": {
		concerns:   func(l row) bool { return l.first.String() == "no result" && !l.setup.has(withLeader) },
		holds:      func(l row) bool { return l.between == "lvs2" },
		exceptions: []exception{noMessages},
	},
	"preference needs a successor that is as good": {
		// A stop cannot be refused, and in a peak the master's own tracker is down.
		concerns:   func(l row) bool { return !(l.second.name == "restart" && l.first.on == onBackup) && !l.has("peak") },
		holds:      func(l row) bool { return !l.worsened },
		exceptions: []exception{ownerReturns, noMessages, {"the stop of the only node that serves", stopsLastNode}},
	},
	"a peak moves the address three times at most": {
		concerns: secondIs("peak"),
		holds:    func(l row) bool { return l.moves <= 3 },
	},
	"a refusal counts at once after a peak": {
		concerns: func(l row) bool { return l.first.name == "peak" && secondIs("server dies")(l) },
		holds:    func(l row) bool { return l.unserved <= l.alone.unserved+phaseMargin },
	},
	"a hang after a peak is found within 30 s": {
		concerns: func(l row) bool { return l.first.name == "peak" && secondIs("server hangs")(l) },
		holds:    func(l row) bool { return !l.lasting && l.unserved <= 30*time.Second },
		exceptions: []exception{weightsIgnored, {
			"weights with preempt_delay", func(l row) bool { return l.weighs() && l.setup.has(withDelay) },
		}},
	},
	"only the first of three stalls returns at once": {
		concerns: func(l row) bool { return l.setup.has(withDelay) && secondIs("three stalls")(l) },
		// Away, back and away; and back after the delay.
		holds:      func(l row) bool { return l.moves <= 4 },
		exceptions: []exception{{"the other node cannot serve", func(l row) bool { return l.has("server dies") }}},
	},
	"a pause that the backup tolerates moves nothing": {
		// As a backup, the owner waits for less than the pause.
		concerns: func(l row) bool { return secondIs("pause")(l) && !(l.setup.has(withOwner) && l.between == "lvs2") },
		holds:    func(l row) bool { return l.moves == 0 },
	},
	"in planned work, a node always has the address": {
		concerns: every,
		holds:    func(l row) bool { return !l.dropped },
		exceptions: []exception{
			{"the stop of the only node that may be master", func(l row) bool {
				noOther := l.has("maintenance", "server dies") || l.setup.has(withLeader)
				return secondIs("restart")(l) && noOther
			}},
			{"a slow successor without messages", func(l row) bool {
				return noMessages.applies(l) && strings.HasPrefix(l.first.name, "slow kernel")
			}},
		},
	},
}

func stopsLastNode(l row) bool { return secondIs("restart")(l) && l.first.name == "server dies" }

// docs/moves.md has the principles. Each exception has to be needed, so that the lists cannot outgrow the truth.
func TestPrinciplesHoldInEveryRecordedLine(t *testing.T) {
	lines := recordedRows(t)
	for name, p := range principles {
		t.Run(name, func(t *testing.T) {
			concerned := 0
			needed := make(map[string]bool)
			for _, l := range lines {
				if !p.concerns(l) {
					continue
				}
				concerned++
				if p.holds(l) {
					continue
				}
				i := slices.IndexFunc(p.exceptions, func(e exception) bool { return e.applies(l) })
				if i < 0 {
					t.Errorf("%v: %s%s%-7s %v", l.setup, l.key(), keyEnd, l.between, l.outcome)
					continue
				}
				needed[p.exceptions[i].name] = true
			}
			if concerned == 0 {
				t.Error("it concerns no line")
			}
			for _, e := range p.exceptions {
				if !needed[e.name] {
					t.Errorf("no line needs the exception %q", e.name)
				}
			}
		})
	}
}
