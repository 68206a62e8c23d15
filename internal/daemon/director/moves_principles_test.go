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

// exception is a kind of line in which a principle does not hold. docs/moves.md lists them for operators.
type exception struct {
	name    string
	applies func(row) bool
}

// These exceptions look at the state in which the pair ends, so that they excuse no other fault in the same story.
var (
	inAMaintenance = exception{"maintenance", func(l row) bool { return l.state.able.hasAny(isMaintained) }}
	nothingTracked = exception{"nothing tracked", func(l row) bool {
		return l.state.other.hasAny(hasClosedPort, hasEmptyPool) && !l.state.other.serverFails()
	}}
	weightsIgnored = exception{"weights with preempt = false, or for the owner", func(l row) bool {
		cannotMove := l.setup.has(withNoPreempt) || ownerReturns.applies(l)
		return l.setup.weighs() && cannotMove && l.state.other.serverFails()
	}}
	unknownLeader = exception{"a node that cannot tell whether it is the leader", func(l row) bool {
		return l.setup.has(withLeader) && l.state.able.hasAny(hasNoResult)
	}}
	patientTracker = exception{"a slow server, after a peak has made both nodes fail", func(l row) bool {
		bothFailed := l.state.able.hasAny(hadPeak) && l.state.other.hasAny(hadPeak)
		return bothFailed && l.state.other.hasAny(isSlow) && !noMessages.applies(l)
	}}
	unheardDoubt = exception{"no messages, and a master whose tracker has no result", func(l row) bool {
		return noMessages.applies(l) && l.state.other.hasAny(hasNoResult)
	}}
	unheardDeath = exception{"no messages, and a planned move to a dead server", func(l row) bool {
		return noMessages.applies(l) && l.state.other.hasAny(isDead) && l.worsened && l.second.isPlanned()
	}}
	bothFaulty = exception{"nothing tracked, and another fault on the other node", func(l row) bool {
		return nothingTracked.applies(l) && l.state.able.hasAny(hasMinorFault, hasOldFile)
	}}
	unseenPort = exception{"a closed port, and only a script", func(l row) bool {
		return l.setup.has(withScript) && nothingTracked.applies(l)
	}}
)

var (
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
		exceptions: []exception{
			inAMaintenance, nothingTracked, weightsIgnored, unknownLeader, patientTracker, unheardDoubt, unheardDeath,
		},
	},
	"the status then names the command that helps": {
		concerns:   func(l row) bool { return l.needless },
		holds:      func(l row) bool { return l.advice != "" },
		exceptions: []exception{noMessages, unknownLeader, bothFaulty, unseenPort},
	},
	"an earlier planned step never makes a failure longer": {
		concerns:   func(l row) bool { return l.first.isPlanned() && !l.second.isPlanned() && !l.alone.lasting },
		holds:      takesNoLongerThanAlone,
		exceptions: []exception{{"maintenance", func(l row) bool { return l.first.name == "maintenance" }}},
	},
	"a node whose tracker has no result gives way": {
		concerns:   func(l row) bool { return l.first.String() == "no result" && !l.setup.has(withLeader) },
		holds:      func(l row) bool { return l.between == "lvs2" },
		exceptions: []exception{noMessages},
	},
	"preference needs a successor that is as good": {
		// A stop cannot be refused, and in a peak the master's own tracker is down.
		concerns: func(l row) bool {
			backupIsFaulty := l.first.on == onBackup || (l.first.name == "closed port" && l.between == "lvs2")
			return !(l.second.name == "restart" && backupIsFaulty) && !l.has("peak")
		},
		holds: func(l row) bool { return !l.worsened },
		exceptions: []exception{
			ownerReturns, noMessages,
			{"the stop of the only node that serves", stopsLastNode},
			{"a weight, which outweighs a closed port", func(l row) bool {
				return l.first.String() == "closed port" && secondIs("minor fault")(l)
			}},
			{"the owner, until it fails again", func(l row) bool {
				return l.setup.has(withOwner) && (secondIs("slow twice")(l) || l.first.String() == "closed port")
			}},
			{"a closed port, and only a script", func(l row) bool {
				return l.setup.has(withScript) && l.has("closed port")
			}},
		},
	},
	"a peak moves the address three times at most": {
		concerns: secondIs("peak"),
		holds:    func(l row) bool { return l.moves <= 3 },
		// In these cases, the master does not learn that the other node has failed too.
		exceptions: []exception{
			noMessages,
			{"the owner, which returns at once", func(l row) bool { return l.setup.has(withOwner) }},
			{"a backup whose tracker has no result", func(l row) bool { return l.first.String() == "no result, backup" }},
		},
	},
	"a busy master that no node can replace drops its address only once": {
		concerns: func(l row) bool {
			leads := l.setup.has(withLeader) && l.first.name == "nothing"
			isAlone := l.first.String() == "maintenance, backup" && !noMessages.applies(l)
			return (leads || isAlone) && secondIs("peak")(l)
		},
		holds: func(l row) bool { return l.unserved < 10*time.Second },
	},
	"a small fault of the backup never makes a failure longer": {
		concerns: func(l row) bool {
			smallFault := l.first.on == onBackup && (l.first.name == "minor fault" || l.first.name == "old file")
			return smallFault && secondIs("server dies", "server hangs", "slow server")(l) && !l.alone.lasting
		},
		holds: takesNoLongerThanAlone,
	},
	"a refusal counts at once after a peak": {
		concerns: func(l row) bool { return l.first.name == "peak" && secondIs("server dies")(l) },
		holds:    func(l row) bool { return l.unserved <= l.alone.unserved+phaseMargin },
	},
	"a hang after a peak is found within 30 s": {
		concerns: func(l row) bool { return l.first.name == "peak" && secondIs("server hangs")(l) },
		holds:    func(l row) bool { return !l.lasting && l.unserved <= 30*time.Second },
		exceptions: []exception{weightsIgnored, {
			"weights with preempt_delay", func(l row) bool { return l.setup.weighs() && l.setup.has(withDelay) },
		}},
	},
	"only the first of three stalls returns at once": {
		concerns: func(l row) bool { return l.setup.has(withDelay) && secondIs("three stalls")(l) },
		// Away, back and away; and back after the delay.
		holds:      func(l row) bool { return l.moves <= 4 },
		exceptions: []exception{{"the other node cannot serve", func(l row) bool { return l.has("server dies", "closed port") }}},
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

func takesNoLongerThanAlone(l row) bool {
	return !l.lasting && l.unserved <= l.alone.unserved+phaseMargin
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
