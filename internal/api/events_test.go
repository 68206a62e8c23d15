package api

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/api/journal"
)

type journalBackend struct {
	Backend
	asked  *EventsRequest
	answer EventsResult
}

func (j journalBackend) Events(_ context.Context, r EventsRequest) (EventsResult, error) {
	*j.asked = r
	return j.answer, nil
}

func TestEventsArriveAsTheyAre(t *testing.T) {
	at := time.Date(2030, 1, 2, 3, 4, 5, 6, time.UTC)
	var asked EventsRequest
	event := journal.Event{ID: 5, At: at, Kind: journal.KindHealth, Subject: "web", By: "x"}
	want := EventsResult{Events: []journal.Event{event}}
	b := nodeBackend("lvs1")
	b.Backend = journalBackend{asked: &asked, answer: want}
	path, _ := serve(t, b)
	request := EventsRequest{After: 4, Since: at, Wait: 3 * time.Second}
	got, err := NewClient(path).Events(t.Context(), request)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(request, asked); diff != "" {
		t.Errorf("request (-want +got):\n%s", diff)
	}
	// The server limits how long a request may wait.
	_, err = NewClient(path).Events(t.Context(), EventsRequest{Wait: time.Hour})
	if err != nil || asked.Wait != maxWait {
		t.Errorf("a wait of an hour became %v, %v, want %v", asked.Wait, err, maxWait)
	}
	for _, query := range []string{"after=x", "after=-1", "since=now", "wait=1"} {
		status, _, answer := rawRequest(t, path, http.MethodGet, "/v1/events?"+query, "")
		if status != http.StatusBadRequest {
			t.Errorf("%s: %d %s, want %d", query, status, answer, http.StatusBadRequest)
		}
	}
}
