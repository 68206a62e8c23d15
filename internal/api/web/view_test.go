package web

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

func TestPageData(t *testing.T) {
	now := time.Now()
	events := []journal.Event{
		{ID: 1, At: now, Kind: journal.KindDrill, To: "began"},
		{ID: 2, At: now, Kind: journal.KindDrill, To: "passed"},
	}
	h := Handler(node{
		status: func(context.Context) (api.Status, error) {
			return api.Status{Routers: []api.RouterStatus{{
				Trackers: []api.TrackerStatus{{Target: "secret"}},
				Nodes:    []api.NodeRole{{State: "backup", Hindrance: "nginx is down", HindranceKind: "server-down"}},
			}}}, nil
		},
		events: func(r api.EventsRequest) api.EventsResult {
			return api.EventsResult{Events: slicesx.Filter(events, func(e journal.Event) bool { return e.ID > r.After })}
		},
	})
	get := func(after string) (v view) {
		testenv.Must(t, json.Unmarshal(serveRequest(h, "GET", "/page.json?after="+after).Body.Bytes(), &v))
		return v
	}

	v := get("1")
	if r := v.Routers[0][0]; r.Class != "bad" || r.Label != "backup (can't serve)" || r.Why != "nginx is down" {
		t.Errorf("a node with a dead proxy has the row %+v", r)
	}
	if v.Status.Routers[0].Trackers[0].Target != "" {
		t.Error("the tracker's target may be secret")
	}
	if h := v.History; h.Newest != 2 || len(h.Entries) != 1 || len(h.Entries[0].Events) != 2 {
		t.Errorf("after a new event, the history is %+v, want one entry with both events", h)
	}
	if h := get("2").History; h != nil {
		t.Errorf("without a new event, the history is sent again: %+v", h)
	}
}
