// Package timeline turns the journal's events into something a person can follow, for haldir events and the status
// page. Rows joins the events of each move on one node, and Moves combines what several nodes have recorded about it.
// Entries groups a node's rows and those moves by incident or command.
package timeline

import (
	"cmp"
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// Row is one event, or all events of one move of a virtual router.
type Row struct {
	journal.Event // its Move and Gained also cover a transition, once a later event has explained it
	// Failed is set if Move was a takeover after a failure, even if a drill caused that failure.
	Failed bool
	// Combined is set if the row stands for a whole move, as Moves reports it. Only Entries returns such rows.
	Combined    *Move
	ended       time.Time       // the time of its last transition
	events      []journal.Event // the events that the row stands for
	unexplained []string        // for a takeover or a move, its routers that have no row for their transition
}

// takeoverDelay is how long after its transition a takeover may be recorded. A new master first waits for the previous
// one to report the cause.
const takeoverDelay = 5 * time.Second

// Rows joins the events of each move: the two transitions of a handover, and the event with its cause.
func Rows(events []journal.Event) (rows []*Row) {
	latest := map[string]*Row{} // the last transition of each virtual router
	for _, e := range events {
		row := &Row{Event: e, ended: e.At, events: []journal.Event{e}}
		if e.Kind == journal.KindTransition {
			if begun := latest[e.Subject]; begun != nil && begun.finishHandover(e) {
				continue
			}
			latest[e.Subject] = row
		}
		if e.Move != nil {
			row.Failed = e.Kind == journal.KindTakeover
			if row.explain(latest) {
				continue
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// finishHandover adds a transition to the row if it completes the handover that began there, and reports that.
func (r *Row) finishHandover(e journal.Event) bool {
	if r.To != string(vrrpstate.Leaving) || e.From != string(vrrpstate.Leaving) || e.To == string(vrrpstate.Master) {
		return false
	}
	took := e.At.Sub(r.At).Round(time.Millisecond)
	r.To = e.To
	r.Role = e.Role
	r.Detail = phrase.Join(r.Detail, fmt.Sprintf("%s after %v", e.Reason, took), e.Detail)
	r.ended = e.At
	r.events = append(r.events, e)
	return true
}

// explain copies the move of this row to the transitions of its routers. It reports whether it found all of them.
func (r *Row) explain(latest map[string]*Row) bool {
	var last *Row
	for _, name := range r.Move.Routers {
		t := latest[name]
		recent := t != nil && t.Move == nil && r.At.Sub(t.ended) <= takeoverDelay
		if !recent || !t.isMove() || vrrpstate.State(t.To).Holds() != r.Gained {
			r.unexplained = append(r.unexplained, name)
			continue
		}
		t.Move, t.Gained, t.Failed = r.Move, r.Gained, r.Failed
		last = t
	}
	if last == nil || len(r.unexplained) > 0 {
		return false
	}
	last.events = append(last.events, r.Event)
	return true
}

// Describe returns the row's topic, which for a transition is the new role, and the rest of its text.
func (r *Row) Describe() (topic, text string) {
	if m := r.Combined; m != nil {
		return m.Route(), m.Why()
	}
	topic, text = r.Words()
	if r.Kind == journal.KindTransition {
		topic = "-> " + cmp.Or(r.Role, r.To)
		text = r.Subject + ": " + r.Reason + phrase.InParentheses(r.Detail)
	}
	if r.Failed {
		text = fmt.Sprintf("%s: %s, so %s", r.Subject, r.cause(), r.effect())
	}
	return topic, text
}

// effect describes which node took over in the row's Move.
func (r *Row) effect() string {
	switch {
	case r.Gained:
		return "this node took over"
	case r.Move.To == "":
		return "this node gave up the master role"
	}
	return r.Move.To + " took over"
}

// cause describes why the row's Move happened, and names the drill if it was part of one.
func (r *Row) cause() string {
	if r.Move.Kind == journal.MoveDrill {
		return r.Move.Request.String() + ": " + r.Move.Cause
	}
	return r.Move.Cause
}
