package web

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/api/timeline"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// history is the event list.
type history struct {
	Version string  `json:"version"` // changes with the node and with its events
	Entries []entry `json:"entries"` // newest first
	// OnlyMovesUntil is the time of the newest entry that was left out because the list would be too long.
	OnlyMovesUntil time.Time `json:"only_moves_until,omitzero"`
	// CutBefore is the time of the node's oldest event, if it no longer has all those of the last day.
	CutBefore time.Time `json:"cut_before,omitzero"`
}

// entry is a timeline.Entry.
type entry struct {
	ID      uint64    `json:"id,string"` // of its first event; 0 for a move that only other nodes have recorded
	At      time.Time `json:"at"`
	Ended   time.Time `json:"ended"`
	Summary []line    `json:"summary"`
	Count   int       `json:"count"`            // of its events
	Events  []line    `json:"events,omitempty"` // at most mostOfEntry; none if the summary already has them all
}

// line is an event or a move, in the words of haldir events.
type line struct {
	At    time.Time        `json:"at"`
	Topic string           `json:"topic"`
	Move  journal.MoveKind `json:"move,omitempty"` // only for a move
	Text  string           `json:"text"`
	Class string           `json:"class,omitempty"` // in page.css
}

const (
	mostEvents  = 1000 // beyond this many events, only entries with a move are listed
	mostOfEntry = 100
)

// readHistory returns the history, or nil if it still has the version have.
func readHistory(ctx context.Context, node Node, s api.Status, have string) (*history, error) {
	others := node.MovesOfPartners()
	version := fmt.Sprint(s.Node, " ", node.NewestEvent()) // through a VIP, another node may answer next time
	for _, other := range others {
		if n := len(other.Events); n > 0 {
			version += fmt.Sprint(" ", other.Events[n-1].ID)
		}
	}
	if version == have {
		return nil, nil
	}
	own, err := node.Events(ctx, api.EventsRequest{})
	if err != nil {
		return nil, err
	}
	h := historyOf(api.OtherEvents{Node: s.Node, Events: own.Events}, others, s.At.Add(-timeline.Recent))
	h.Version = version
	return &h, nil
}

func historyOf(here api.OtherEvents, others []api.OtherEvents, since time.Time) history {
	h := history{Entries: []entry{}}
	if len(here.Events) >= journal.MaxEvents && here.Events[0].At.After(since) {
		h.CutBefore = here.Events[0].At
	}
	listed := 0
	for _, e := range slices.Backward(timeline.Entries(here, others)) {
		shown := entryOf(e)
		switch {
		case shown.Ended.Before(since):
		case listed < mostEvents || e.HasMove():
			h.Entries = append(h.Entries, shown)
			listed += min(shown.Count, mostOfEntry)
		case h.OnlyMovesUntil.IsZero():
			h.OnlyMovesUntil = shown.At
		}
	}
	return h
}

func entryOf(e *timeline.Entry) entry {
	events := e.Events()
	shown := entry{Summary: slicesx.Map(e.Summary(), summaryLine), Count: len(events)}
	shown.At = shown.Summary[0].At
	shown.Ended = e.Rows[len(e.Rows)-1].At
	if i := slices.IndexFunc(shown.Summary, func(l line) bool { return l.Move != "" }); i >= 0 {
		shown.At = shown.Summary[i].At // as in haldir events --moves
	}
	if len(events) > 0 {
		shown.ID = events[0].ID
	}
	if e.HasMove() || len(events) > len(shown.Summary) {
		shown.Events = slicesx.Map(events[:min(len(events), mostOfEntry)], eventLine)
	}
	return shown
}

func summaryLine(r *timeline.Row) line {
	topic, text := r.Describe()
	l := line{At: r.At, Topic: strings.Replace(topic, "->", "→", 1), Text: text, Class: classOf(r)}
	if m := r.Combined; m != nil {
		l.At, l.Move = m.At, m.Kind
	}
	return l
}

func eventLine(e journal.Event) line {
	topic, text := e.Words()
	return line{At: e.At, Topic: topic, Text: text}
}

// classOf returns the color of a row. It's empty for routine ones.
func classOf(r *timeline.Row) string {
	if r.IsFailure() {
		return "bad"
	}
	if r.Kind != journal.KindPair {
		return ""
	}
	switch api.PairState(r.To) {
	case api.PairOK:
		return "good"
	case api.PairNotServed, api.PairTwoMasters:
		return "bad"
	case api.PairCutOff:
		return "unknown"
	}
	return "warn"
}
