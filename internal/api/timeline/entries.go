package timeline

import (
	"cmp"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// Entry is one move, incident, recovery or command, with everything that followed from it.
type Entry struct {
	Rows []*Row // oldest first
	// cause is the class of the rows that the entry is about. It's effect until there is such a row.
	cause class
	// hasVerdict is set once a row is a verdict, and settled once one is a verdict or the result of a drill.
	hasVerdict, settled bool
}

// class is the part that a row plays in an entry.
type class int

const (
	effect   class = iota // follows from something else, like a transition or a verdict
	command               // someone asked for it
	failure               // something broke
	recovery              // something works again
	move                  // VIPs moved, and not because of a failure
)

// quietTime is the pause after which a row no longer belongs to the entry before it.
const quietTime = 10 * time.Second

// Values of Event.To. Stored events have them, so they can't change.
const (
	cloudTaken     = "taken"
	splitBrainOver = "over"
	firewallOpen   = "accepts adverts"
	drillPassed    = "passed"
	drillFailed    = "failed"
	drillUnjudged  = "not measured"
)

// Entries groups the events of the node here, and returns the oldest entry first. Each event is in exactly one entry.
// The moves are those that Moves finds in the events of all nodes.
func Entries(here api.OtherEvents, others []api.OtherEvents) (entries []*Entry) {
	rows := rowsWithMoves(append([]api.OtherEvents{here}, others...))
	lingers := make(map[string]*Entry) // by block: the entry in which its linger began
	current := new(Entry)
	for i := 0; i < len(rows); i++ {
		row := rows[i]
		if origin := lingers[row.Subject]; origin != nil && row.is(journal.KindLinger, journal.LingerEnded) {
			origin.Rows = append(origin.Rows, row)
			continue
		}
		if !current.accepts(row) {
			current = new(Entry)
			entries = append(entries, current)
		}
		current.cause = cmp.Or(current.cause, classOf(row))
		added := rows[i : i+max(1, drillLength(rows[i:]))]
		current.Rows = append(current.Rows, added...)
		i += len(added) - 1
		for _, r := range added {
			current.hasVerdict = current.hasVerdict || r.isVerdict()
			current.settled = current.settled || r.isVerdict() || r.isDrillResult()
			if r.is(journal.KindLinger, journal.LingerBegan) {
				lingers[r.Subject] = current
			}
		}
	}
	return entries
}

// rowsWithMoves returns the rows of the first node, with one Combined row in place of those that belong to each move.
func rowsWithMoves(nodes []api.OtherEvents) (rows []*Row) {
	all := slicesx.Map(nodes, sortedRows)
	moves := movesIn(nodes, all)
	combined := make([]*Row, len(moves))
	partOf := make(map[*Row]*Row)
	for i, m := range moves {
		combined[i] = &Row{Combined: &m, Failed: m.Kind == journal.MoveFailure, ended: m.At}
		combined[i].Kind = journal.KindMove
		combined[i].At = m.At
		for _, r := range m.rows {
			partOf[r] = combined[i]
		}
	}
	for _, r := range all[0] {
		c := partOf[r]
		if c == nil {
			rows = append(rows, r)
			continue
		}
		if len(c.events) == 0 {
			c.At = timex.Earlier(c.At, r.At) // so that its effects on this node follow it
			rows = append(rows, c)
		}
		c.events = append(c.events, r.events...)
	}
	onlyElsewhere := func(c *Row) bool { return len(c.events) == 0 }
	rows = append(rows, slicesx.Filter(combined, onlyElsewhere)...)
	slices.SortStableFunc(rows, func(a, b *Row) int { return a.At.Compare(b.At) })
	return rows
}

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

func (r *Row) isCombined() bool { return r.Combined != nil }

// isDeath reports whether the node or its director process died.
func (r *Row) isDeath() bool {
	return r.Kind == journal.KindCrash || r.is(journal.KindStart, journal.DirectorRestarted)
}

// IsFailure reports whether the row says that something broke.
func (r *Row) IsFailure() bool {
	return classOf(r) == failure || r.is(journal.KindDrill, drillFailed)
}

// concludes reports whether the row is the result of the command that a Combined row names as its cause.
func (r *Row) concludes(moved *Row) bool {
	if r.Kind != journal.KindOperator || !moved.isCombined() || len(moved.events) == 0 {
		return false
	}
	request := moved.Combined.Request
	return request.Command == r.Subject && request.By == r.By
}

func (r *Row) isDrillResult() bool {
	return r.is(journal.KindDrill, drillPassed, drillFailed, drillUnjudged)
}

// classOf treats a kind that it doesn't know as a failure, so that the event isn't folded away.
func classOf(r *Row) class {
	switch {
	case r.Failed, r.isDeath():
		return failure
	case r.isCombined():
		return move
	case r.is(journal.KindHealth, string(api.HealthUp)) && r.From == string(api.HealthUnknown): // a first result
		return effect
	case r.is(journal.KindHealth, string(api.HealthUp)), r.is(journal.KindPool, string(api.PoolOK)),
		r.is(journal.KindSplitBrain, splitBrainOver), r.is(journal.KindFirewall, firewallOpen):
		return recovery
	case r.is(journal.KindLinger, journal.LingerBegan, journal.LingerEnded), r.is(journal.KindAddress, cloudTaken):
		return effect
	}
	switch r.Kind {
	case journal.KindOperator, journal.KindReload, journal.KindDrill, journal.KindStart, journal.KindStop:
		return command
	case journal.KindTransition, journal.KindMove, journal.KindAnycast, journal.KindPair, journal.KindIPVS:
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

// accepts reports whether a row continues the entry. A move never continues a command, because only the move itself can
// say which command caused it.
func (e *Entry) accepts(r *Row) bool {
	if len(e.Rows) == 0 || r.isDeath() {
		return false
	}
	last := e.Rows[len(e.Rows)-1]
	if r.At.Sub(last.ended) > quietTime {
		return false
	}
	has := func(matches func(*Row) bool) bool { return slices.ContainsFunc(e.Rows, matches) }
	movedBefore := func(before *Row) bool { return before.Subject == r.Subject && before.isMove() }
	isOperator := func(before *Row) bool { return before.Kind == journal.KindOperator }
	switch class := classOf(r); {
	case r.isVerdict(): // a second verdict is news of its own, unless it's the first one after a drill
		return !e.hasVerdict || last.isDrillResult()
	case class == effect && !r.isRoleChange():
		return true
	case r.concludes(e.Rows[0]):
		return !has(isOperator)
	case e.settled, r.isMove() && has(movedBefore):
		return false
	case r.isCombined():
		crashed := e.Rows[0].Kind == journal.KindCrash // its time says something, so it has to stay visible
		return r.Failed && e.cause == failure && !crashed && !has((*Row).isCombined)
	case class == effect:
		return true
	case class == command: // most are recorded once they've finished, as a reload is after it has changed the IPVS table
		return e.cause == effect && !has((*Row).isRoleChange)
	default:
		return e.cause == effect || e.cause == class
	}
}

// HasMove reports whether VIPs moved.
func (e *Entry) HasMove() bool { return slices.ContainsFunc(e.Rows, (*Row).isCombined) }

// Events returns the raw events, oldest first.
func (e *Entry) Events() (all []journal.Event) {
	for _, r := range e.Rows {
		all = append(all, r.events...)
	}
	slices.SortStableFunc(all, byTime)
	return all
}

// Summary returns the rows that tell the story: what happened, each move, and then the verdict that it led to.
func (e *Entry) Summary() []*Row {
	const mostCauses = 3
	isCause := func(r *Row) bool {
		return classOf(r) != effect && !r.isCombined() && !r.concludes(e.Rows[0])
	}
	story := slicesx.Filter(e.Rows, isCause)
	story = story[:min(len(story), mostCauses)]
	result, isDrill := slicesx.Find(e.Rows, (*Row).isDrillResult)
	if isDrill {
		story = []*Row{result}
	}

	if changes := slicesx.Filter(e.Rows, (*Row).isRoleChange); len(changes) > 0 && !isDrill && !e.HasMove() {
		story = append(story, forAllRouters(changes))
	}
	story = append(story, slicesx.Filter(e.Rows, (*Row).isCombined)...)
	if len(story) == 0 && !e.Rows[0].isVerdict() {
		story = e.Rows[:1:1]
	}
	if verdicts := slicesx.Filter(e.Rows, (*Row).isVerdict); len(verdicts) > 0 {
		story = append(story, verdicts[len(verdicts)-1])
	}
	return story
}

// forAllRouters returns the first of some role changes, with the names of all virtual routers that changed that way.
func forAllRouters(changes []*Row) *Row {
	first := *changes[0]
	var names []string
	for _, r := range changes {
		if r.Kind == first.Kind && r.To == first.To && r.Role == first.Role && r.Reason == first.Reason {
			names = append(names, r.Subject)
		}
	}
	slices.Sort(names)
	first.Subject = safetext.List(slices.Compact(names))
	return &first
}
