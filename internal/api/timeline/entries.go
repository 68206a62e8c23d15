package timeline

import (
	"cmp"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// Entry is one incident, recovery or command, with everything that followed from it.
type Entry struct {
	Rows []*Row // oldest first
	// cause is the class of the rows that the entry is about. It's effect until there is such a row.
	cause class
}

// class is the part that a row plays in an entry.
type class int

const (
	effect   class = iota // follows from something else, like a transition or a verdict
	command               // someone asked for it
	failure               // something broke
	recovery              // something works again
)

const (
	// quietTime is the pause after which a row no longer belongs to the entry before it.
	quietTime = 10 * time.Second
	// commandLag is how long after its effects a command may be recorded. Most are recorded once they've finished.
	commandLag = 2 * time.Second
)

// Values of Event.To. Stored events have them, so they can't change.
const (
	nodeStarted    = "started"
	cloudTaken     = "taken"
	splitBrainOver = "over"
	firewallOpen   = "accepts adverts"
	drillPassed    = "passed"
	drillFailed    = "failed"
	drillUnjudged  = "not measured"
)

// Entries groups events, and returns the oldest entry first. Each event is in exactly one entry.
func Entries(events []journal.Event) (entries []*Entry) {
	events = slices.Clone(events)
	slices.SortStableFunc(events, byTime)
	rows := Rows(events)
	lingers := make(map[string]*Entry) // by block: the entry in which its linger began
	current := new(Entry)
	for i := 0; i < len(rows); i++ {
		row := rows[i]
		if origin := lingers[row.Subject]; origin != nil && row.is(journal.KindLinger, journal.LingerEnded) {
			origin.Rows = append(origin.Rows, row)
			continue
		}
		if !current.accepts(row) {
			current = &Entry{Rows: current.releaseEffectsOf(row)}
			entries = append(entries, current)
		}
		current.cause = cmp.Or(current.cause, classOf(row))
		added := rows[i : i+max(1, drillLength(rows[i:]))]
		current.Rows = append(current.Rows, added...)
		i += len(added) - 1
		for _, r := range added {
			if r.is(journal.KindLinger, journal.LingerBegan) {
				lingers[r.Subject] = current
			}
		}
	}
	return entries
}

func byTime(a, b journal.Event) int { return a.At.Compare(b.At) }

func (r *Row) is(kind journal.Kind, to ...string) bool {
	return r.Kind == kind && slices.Contains(to, r.To)
}

func (r *Row) isVerdict() bool { return r.Kind == journal.KindPair }

// isRoleChange reports whether the row changes this node's part in a virtual router or an [[anycast]] block.
func (r *Row) isRoleChange() bool {
	return r.Kind == journal.KindTransition || r.Kind == journal.KindAnycast
}

// isMove reports whether this node gained or lost VIPs.
func (r *Row) isMove() bool {
	changesHolder := r.Kind == journal.KindTransition && vrrpstate.State(r.From).Holds() != vrrpstate.State(r.To).Holds()
	return changesHolder || r.Kind == journal.KindAnycast
}

func (r *Row) isDrillResult() bool {
	return r.is(journal.KindDrill, drillPassed, drillFailed, drillUnjudged)
}

// classOf treats a kind that it doesn't know as a failure, so that the event isn't folded away.
func classOf(r *Row) class {
	switch {
	case r.Failed:
		return failure
	case r.is(journal.KindHealth, string(api.HealthUp)) && r.From == string(api.HealthUnknown): // a first result
		return effect
	case r.is(journal.KindHealth, string(api.HealthUp)), r.is(journal.KindPool, string(api.PoolOK)),
		r.is(journal.KindSplitBrain, splitBrainOver), r.is(journal.KindFirewall, firewallOpen):
		return recovery
	case r.is(journal.KindStart, nodeStarted):
		return command
	case r.is(journal.KindLinger, journal.LingerBegan, journal.LingerEnded), r.is(journal.KindAddress, cloudTaken):
		return effect
	}
	switch r.Kind {
	case journal.KindOperator, journal.KindReload, journal.KindDrill, journal.KindStop:
		return command
	case journal.KindTransition, journal.KindMove, journal.KindAnycast, journal.KindPair, journal.KindIPVS,
		journal.KindStart:
		return effect
	case journal.KindNotify:
		if r.Reason == "" { // it succeeded
			return effect
		}
	}
	return failure
}

// drillLength returns how many rows belong to a drill that begins with the first one. It's 0 if the drill has no
// result, so that one that was killed doesn't swallow everything after it.
func drillLength(rows []*Row) int {
	if !rows[0].is(journal.KindDrill, journal.DrillBegan) {
		return 0
	}
	for i, r := range rows[1:] {
		switch {
		case r.is(journal.KindDrill, journal.DrillBegan):
			return 0
		case r.isDrillResult():
			return i + 2
		}
	}
	return 0
}

// accepts reports whether a row continues the entry.
func (e *Entry) accepts(r *Row) bool {
	if len(e.Rows) == 0 {
		return false
	}
	if r.At.Sub(e.Rows[len(e.Rows)-1].ended) > quietTime {
		return false
	}
	hasVerdict := slices.ContainsFunc(e.Rows, (*Row).isVerdict)
	settled := hasVerdict || slices.ContainsFunc(e.Rows, (*Row).isDrillResult)
	movedBefore := func(before *Row) bool { return before.Subject == r.Subject && before.isMove() }
	switch class := classOf(r); {
	case r.isVerdict(): // a second verdict is news of its own, unless it's the first one after a drill
		return !hasVerdict || e.Rows[len(e.Rows)-1].isDrillResult()
	case class == effect && !r.isRoleChange():
		return true
	case settled, r.isMove() && slices.ContainsFunc(e.Rows, movedBefore):
		return false
	case class == effect:
		return true
	case class == command:
		return e.cause == effect && e.firstEffectOf(r) == 0
	case r.Failed: // a node that recovers can take over from one that's still broken
		return e.cause != command
	default:
		return e.cause == effect || e.cause == class
	}
}

// firstEffectOf returns the index from which the entry's last rows are the work of a command that was recorded later.
func (e *Entry) firstEffectOf(r *Row) int {
	i := len(e.Rows)
	for i > 0 && classOf(r) == command {
		before := e.Rows[i-1]
		if classOf(before) != effect || before.isVerdict() || r.At.Sub(before.ended) > commandLag {
			break
		}
		i--
	}
	return i
}

// releaseEffectsOf removes the rows that belong to a later command, and returns them.
func (e *Entry) releaseEffectsOf(r *Row) []*Row {
	i := e.firstEffectOf(r)
	released := slices.Clone(e.Rows[i:])
	e.Rows = e.Rows[:i]
	return released
}

// Events returns the raw events, oldest first.
func (e *Entry) Events() (all []journal.Event) {
	for _, r := range e.Rows {
		all = append(all, r.events...)
	}
	slices.SortStableFunc(all, byTime)
	return all
}

// Summary returns the rows that tell the story: what happened, then the verdict that it led to.
func (e *Entry) Summary() []*Row {
	var story []*Row
	if result, isDrill := slicesx.Find(e.Rows, (*Row).isDrillResult); isDrill {
		story = []*Row{result}
	} else {
		story = e.causes()
	}
	if verdicts := slicesx.Filter(e.Rows, (*Row).isVerdict); len(verdicts) > 0 {
		story = append(story, verdicts[len(verdicts)-1])
	}
	if len(story) == 0 {
		return e.Rows[:1]
	}
	return story
}

// causes returns the first few rows that the entry is about, and the role change that matters most.
func (e *Entry) causes() []*Row {
	const most = 3
	causes := slicesx.Filter(e.Rows, func(r *Row) bool { return classOf(r) != effect && !r.Failed })
	causes = causes[:min(len(causes), most)]
	isTakeover := func(r *Row) bool { return r.Failed }
	for _, matches := range []func(*Row) bool{isTakeover, (*Row).isMove, (*Row).isRoleChange} {
		if r, found := slicesx.Find(e.Rows, matches); found {
			return append(causes, r)
		}
	}
	return causes
}
