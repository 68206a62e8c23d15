package web

import (
	"context"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/condition"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// view is what page.js polls: the status, plus the judgments that the page shares with the terminal. It isn't part of
// the API, and can change along with the script.
type view struct {
	Status  api.Status   `json:"status"`
	Title   string       `json:"title"`   // of the verdict's state
	Verdict []string     `json:"verdict"` // its lines
	Routers [][]row      `json:"routers"` // the nodes of each of Status.Routers
	Anycast []row        `json:"anycast"` // one for each of Status.Anycast
	Failure *api.Failure `json:"failure,omitempty"`
	// Problems holds Status.Problems that the verdict doesn't repeat, and Status.Unknown.
	Problems []problem `json:"problems"`
	// History is left out if the page already has that version.
	History *history `json:"timeline,omitempty"`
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

// readView builds the view for a page whose history has the version have.
func readView(ctx context.Context, node Node, s api.Status, have string) (view, error) {
	v := view{Status: s, Anycast: slicesx.Map(condition.OfAnycast(s), rowOf), Failure: condition.PastFailure(s)}
	v.Title = s.Pair.State.Title()
	if condition.Warns(s) {
		v.Title = "Warning"
	}
	v.Verdict = condition.Verdict(s)
	v.Problems = problemsOf(s)
	for _, nodes := range condition.OfRouters(s) {
		v.Routers = append(v.Routers, slicesx.Map(nodes, func(n condition.Node) row {
			r := rowOf(n.Condition)
			r.Node = &n.NodeRole
			return r
		}))
	}

	var err error
	v.History, err = readHistory(ctx, node, s, have)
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
