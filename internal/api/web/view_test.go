package web

import (
	"context"
	"encoding/json"
	"net/url"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

func TestPageData(t *testing.T) {
	now, name := time.Now(), "lvs1"
	events := []journal.Event{
		{ID: 1, At: now, Kind: journal.KindDrill, To: "began"},
		{ID: 2, At: now, Kind: journal.KindDrill, To: "passed"},
	}
	n := node{
		status: func(context.Context) (api.Status, error) {
			return api.Status{Node: name, At: now, Routers: []api.RouterStatus{{
				Trackers: []api.TrackerStatus{{Target: "secret"}},
				Nodes:    []api.NodeRole{{State: "backup", Hindrance: "nginx is down", HindranceKind: "server-down"}},
			}}}, nil
		},
		events: func(r api.EventsRequest) api.EventsResult {
			return api.EventsResult{Events: slicesx.Filter(events, func(e journal.Event) bool { return e.ID > r.After })}
		},
	}
	get := func(have string) (v view) {
		w := serveRequest(Handler(n), "GET", "/page.json?have="+url.QueryEscape(have))
		testenv.Must(t, json.Unmarshal(w.Body.Bytes(), &v))
		return v
	}

	v := get("")
	if r := v.Routers[0][0]; r.Class != "bad" || r.Label != "backup (can't serve)" || r.Why != "nginx is down" {
		t.Errorf("a node with a dead proxy has the row %+v", r)
	}
	if v.Status.Routers[0].Trackers[0].Target != "" {
		t.Error("the tracker's target may be secret")
	}
	if h := v.History; len(h.Entries) != 1 || len(h.Entries[0].Events) != 2 {
		t.Errorf("the history is %+v, want one entry with both events", h)
	}

	changes := map[string]func(){
		"another node answers":  func() { name = "lvs2" },
		"a new event":           func() { events = append(events, journal.Event{ID: 3, At: now}) },
		"the other node's move": func() { n.others = []api.OtherEvents{{Events: []journal.Event{{ID: 1}}}} },
	}
	for what, change := range changes {
		have := get("").History.Version
		if h := get(have).History; h != nil {
			t.Errorf("without a change, the history is sent again: %+v", h)
		}
		change()
		if get(have).History == nil {
			t.Errorf("%s, but the page keeps its history", what)
		}
	}
}

// busyDay returns a move, followed by a number of events that are each an entry of their own.
func busyDay(now time.Time, later int) []journal.Event {
	move := &journal.Move{Routers: []string{"web"}, From: "lvs2", To: "lvs1", Kind: journal.MovePlanned}
	events := []journal.Event{{ID: 1, At: now.Add(-23 * time.Hour), Kind: journal.KindMove, Move: move, Gained: true}}
	for i := range later {
		at := now.Add(time.Duration(i-later) * 15 * time.Second)
		events = append(events, journal.Event{ID: uint64(i + 2), At: at, Kind: journal.KindReload, To: "applied"})
	}
	return events
}

func TestLongHistoryKeepsItsMovesAndSaysThatItIsCut(t *testing.T) {
	now := time.Now()
	for _, later := range []int{mostEvents - 1, mostEvents + 1, journal.MaxEvents - 1} {
		h := historyOf(api.OtherEvents{Events: busyDay(now, later)}, nil, now.Add(-24*time.Hour))
		if oldest := h.Entries[len(h.Entries)-1]; oldest.Summary[0].Move != journal.MovePlanned {
			t.Errorf("after %d more events, the oldest entry is %+v, want the move", later, oldest)
		}
		shortened, forgotten := later > mostEvents, later+1 == journal.MaxEvents
		if len(h.Entries) > mostEvents+1 || h.OnlyMovesUntil.IsZero() == shortened || h.CutBefore.IsZero() == forgotten {
			t.Errorf("after %d more events: %d entries, only moves until %v, cut before %v",
				later, len(h.Entries), h.OnlyMovesUntil, h.CutBefore)
		}
	}
}
