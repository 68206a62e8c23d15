package web

import (
	"context"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/condition"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/api/timeline"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// view is what page.js polls: the status, plus the judgments that the page shares with the terminal. It isn't part of
// the API, and can change along with the script.
type view struct {
	Status  api.Status   `json:"status"`
	Title   string       `json:"title"`   // of the verdict's state
	Routers [][]row      `json:"routers"` // the nodes of each of Status.Routers
	Anycast []row        `json:"anycast"` // one for each of Status.Anycast
	Failure *api.Failure `json:"failure,omitempty"`
	// Problems holds Status.Problems that the verdict doesn't repeat, and Status.Unknown.
	Problems []problem `json:"problems"`
	// History is left out if the page already has the newest event.
	History *history `json:"history,omitempty"`
}

// problem is a problem with its remedy set apart.
type problem struct {
	Text   string `json:"text"`
	Remedy string `json:"remedy,omitempty"`
}

func problemsOf(s api.Status) []problem {
	texts := slicesx.Filter(s.Problems, func(text string) bool { return !slices.Contains(s.Pair.Lines, text) })
	for _, unknown := range s.Unknown {
		texts = append(texts, "unknown: "+unknown)
	}
	problems := make([]problem, len(texts))
	for i, text := range texts {
		problems[i].Text, problems[i].Remedy = phrase.CutRemedy(text)
	}
	return problems
}

// row is a node's condition.
type row struct {
	Node  *api.NodeRole `json:"node,omitempty"`
	Class string        `json:"class"` // in page.css
	Label string        `json:"label"`
	Why   string        `json:"why,omitempty"`
}

// history is the event list, newest first.
type history struct {
	Newest  uint64  `json:"newest,string"` // the ID of the newest event
	Entries []entry `json:"entries"`
}

type entry struct {
	Summary []journal.Event `json:"summary"`
	Events  []journal.Event `json:"events"`
}

const (
	historyTime = 24 * time.Hour
	mostEvents  = 1000
)

// readView builds the view for a page whose newest event has the ID after.
func readView(ctx context.Context, node Node, s api.Status, after uint64) (view, error) {
	v := view{Status: s, Anycast: slicesx.Map(condition.OfAnycast(s), rowOf), Failure: condition.PastFailure(s)}
	v.Title = s.Pair.State.Title()
	v.Problems = problemsOf(s)
	for _, nodes := range condition.OfRouters(s) {
		v.Routers = append(v.Routers, slicesx.Map(nodes, func(n condition.Node) row {
			r := rowOf(n.Condition)
			r.Node = &n.NodeRole
			return r
		}))
	}

	request := api.EventsRequest{After: after, Since: s.At.Add(-historyTime)}
	result, err := node.Events(ctx, request)
	if after != 0 && err == nil {
		if len(result.Events) == 0 {
			return v, nil
		}
		request.After = 0 // a new event can regroup earlier ones
		result, err = node.Events(ctx, request)
	}
	v.History = historyOf(result.Events)
	return v, err
}

func rowOf(c condition.Condition) row {
	r := row{Class: "idle", Label: c.Label(), Why: c.Why}
	switch {
	case c.Level == condition.Failed:
		r.Class = "bad"
	case c.Level == condition.Degraded:
		r.Class = "warn"
	case c.Active():
		r.Class = "good"
	}
	return r
}

func historyOf(events []journal.Event) *history {
	h := &history{Entries: []entry{}}
	if len(events) > 0 {
		h.Newest = events[len(events)-1].ID
	}
	events = events[max(0, len(events)-mostEvents):]
	for _, e := range slices.Backward(timeline.Entries(events)) {
		h.Entries = append(h.Entries, entry{Summary: slicesx.Map(e.Summary(), eventOf), Events: e.Events()})
	}
	return h
}

// eventOf returns a row as a single event. A move that a failure caused becomes a takeover with that cause.
func eventOf(r *timeline.Row) journal.Event {
	if !r.Failed {
		return r.Event
	}
	return journal.Event{
		At:      r.At,
		Kind:    journal.KindTakeover,
		Subject: safetext.List(r.Move.Routers),
		To:      r.Effect(),
		Reason:  r.Cause(),
	}
}
