// Package timeline turns the journal's events into something a person can follow. Rows joins the events of each move,
// for haldir events. Entries builds on that for the status page, and groups the rows by incident or command.
package timeline

import (
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// Row is one event, or all events of one move of a virtual router.
type Row struct {
	journal.Event
	ended    time.Time         // the time of its last transition
	Takeover *journal.Takeover // nil unless a failure caused the move
	events   []journal.Event   // the events that the row stands for
}

// takeoverDelay is how long after its transition a takeover may be recorded. A new master first waits for the previous
// one to report the cause.
const takeoverDelay = 5 * time.Second

// Rows joins the events of each move: the two transitions of a handover, and the takeover with its cause.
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
		if takeover, ok := e.Takeover(); ok {
			row.Takeover = &takeover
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

// explain copies the takeover of this row to the transitions of its routers. It reports whether it found all of them.
func (r *Row) explain(latest map[string]*Row) bool {
	found := 0
	var last *Row
	for _, name := range r.Takeover.Routers {
		move := latest[name]
		if move == nil || move.Takeover != nil || r.At.Sub(move.ended) > takeoverDelay {
			continue
		}
		held := vrrpstate.State(move.From).Holds()
		holds := vrrpstate.State(move.To).Holds()
		if held != holds && holds == r.Takeover.Gained {
			move.Takeover = r.Takeover
			last = move
			found++
		}
	}
	if found < len(r.Takeover.Routers) {
		return false
	}
	last.events = append(last.events, r.Event)
	return true
}

// EffectOf describes which node took over.
func EffectOf(t journal.Takeover) string {
	switch {
	case t.Gained:
		return "this node took over"
	case t.Other == "":
		return "this node gave up the master role"
	}
	return t.Other + " took over"
}
