package render

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// EventTable formats events for a terminal, with a heading for each day. The zero value is an empty table.
type EventTable struct {
	day string // the last heading
}

// topicWidth is the width of the second column. It is fixed, so that rows can be added later.
const topicWidth = len("-> maintenance")

// Add returns the rows for further events, which must be sorted by time.
func (t *EventTable) Add(events []journal.Event, width int, p Paint) string {
	var b strings.Builder
	for _, row := range eventRows(events) {
		at := row.At.Local()
		if day := at.Format("Monday, 2006-01-02 (MST)"); day != t.day {
			t.day = day
			b.WriteString(p.head(day) + "\n")
		}
		topic, text := row.cells()
		padding := strings.Repeat(" ", max(0, topicWidth-widthOf(topic)))
		words := strings.Join(strings.Fields(text), " ") // two spaces would begin a column
		line := fmt.Sprintf("%s  %s  %s", p.faint(at.Format("15:04:05.000")), row.paint(topic, p)+padding, words)
		b.WriteString(wrap(line, width, hangingIndent(line, width)) + "\n")
	}
	return b.String()
}

// eventRow is one event, or all events of one move of a virtual router.
type eventRow struct {
	journal.Event
	ended    time.Time         // the time of its last transition
	takeover *journal.Takeover // nil unless a failure caused the move
}

// takeoverDelay is how long after its transition a takeover may be recorded. A new master first waits for the previous
// one to report the cause.
const takeoverDelay = 5 * time.Second

// eventRows joins the events of each move: the two transitions of a handover, and the takeover with its cause.
func eventRows(events []journal.Event) (rows []*eventRow) {
	latest := map[string]*eventRow{} // the last transition of each virtual router
	for _, e := range events {
		row := &eventRow{Event: e, ended: e.At}
		if e.Kind == journal.KindTransition {
			if begun := latest[e.Subject]; begun != nil && begun.finishHandover(e) {
				continue
			}
			latest[e.Subject] = row
		}
		if takeover, ok := e.Takeover(); ok {
			row.takeover = &takeover
			if row.explain(latest) {
				continue
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// finishHandover adds a transition to the row if it completes the handover that began there, and reports that.
func (r *eventRow) finishHandover(e journal.Event) bool {
	if r.To != vrrpstate.Leaving || e.From != vrrpstate.Leaving || e.To == vrrpstate.Master {
		return false
	}
	took := e.At.Sub(r.At).Round(time.Millisecond)
	r.To = e.To
	r.Role = e.Role
	r.Detail = phrase.Join(r.Detail, fmt.Sprintf("%s after %v", e.Reason, took), e.Detail)
	r.ended = e.At
	return true
}

// explain copies the takeover of this row to the transitions of its routers. It reports whether it found all of them.
func (r *eventRow) explain(latest map[string]*eventRow) bool {
	found := 0
	for _, name := range r.takeover.Routers {
		move := latest[name]
		if move == nil || move.takeover != nil || r.At.Sub(move.ended) > takeoverDelay {
			continue
		}
		held := vrrpstate.Holds(vrrpstate.State(move.From))
		holds := vrrpstate.Holds(vrrpstate.State(move.To))
		if held != holds && holds == r.takeover.Gained {
			move.takeover = r.takeover
			found++
		}
	}
	return found == len(r.takeover.Routers)
}

// cells returns the second and the third column. The topic of a transition is the new role.
func (r *eventRow) cells() (topic, text string) {
	topic, text, _ = strings.Cut(r.String(), " ")
	topic = strings.TrimSuffix(topic, ":")
	if r.Kind == journal.KindTransition {
		topic = "-> " + cmp.Or(r.Role, r.To)
		text = r.Subject + ": " + r.Reason + phrase.InParentheses(r.Detail)
	}
	if r.takeover != nil {
		text = fmt.Sprintf("%s: %s, so %s", r.Subject, r.takeover.Cause, effectOf(*r.takeover))
	}
	return topic, text
}

// effectOf describes which node took over.
func effectOf(t journal.Takeover) string {
	switch {
	case t.Gained:
		return "this node took over"
	case t.Other == "":
		return "this node gave up the master role"
	}
	return t.Other + " took over"
}

// paint returns the topic in a colour that makes moves and failures easy to find.
func (r *eventRow) paint(topic string, p Paint) string {
	switch {
	case r.takeover != nil:
		return p.bad(topic)
	case r.Kind == journal.KindTransition:
		return p.head(topic)
	case r.Kind == journal.KindHealth:
		return p.health(api.Health(r.To), topic)
	case r.Kind == journal.KindPair && api.PairState(r.To) == api.PairOK:
		return p.good(topic)
	case r.Kind == journal.KindPair, r.Kind == journal.KindProcess, r.Kind == journal.KindSplitBrain:
		return p.warning(topic)
	}
	return topic
}
