package cli_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/cli"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// journalBackend returns its events, and records the request.
type journalBackend struct {
	fixedBackend
	events []journal.Event
	asked  *atomic.Pointer[api.EventsRequest]
}

func (j journalBackend) Events(_ context.Context, r api.EventsRequest) (api.EventsResult, error) {
	j.asked.Store(&r)
	var found []journal.Event
	for _, e := range j.events {
		if e.ID > r.After {
			found = append(found, e)
		}
	}
	return api.EventsResult{Events: found}, nil
}

func TestEventsArePrinted(t *testing.T) {
	at := time.Date(2030, 1, 2, 12, 0, 0, 5e6, time.Local)
	var asked atomic.Pointer[api.EventsRequest]
	dir := serveBackend(t, journalBackend{
		asked: &asked,
		events: []journal.Event{
			{
				ID:      7,
				At:      at,
				Kind:    journal.KindTransition,
				Subject: "edge",
				From:    "backup",
				To:      "master",
				Reason:  "master silent",
			},
			{ID: 8, At: at.Add(time.Second), Kind: journal.KindOperator, Subject: "failover", To: "handed over", By: "alice"},
			{
				ID:      9,
				At:      at.Add(time.Millisecond),
				Kind:    journal.KindNotify,
				Subject: "edge",
				To:      "MASTER",
				Detail:  "sent to /bin/slow in 2s",
			},
		},
	})
	got, stdout, stderr := haldir("events", "--run-dir", dir, "--since", "2030-01-01T00:00:00Z")
	const want = "2030-01-02 12:00:00.005  transition edge: backup to master (master silent)\n" +
		"2030-01-02 12:00:00.006  notify edge: MASTER (sent to /bin/slow in 2s)\n" +
		"2030-01-02 12:00:01.005  operator failover: handed over, by alice\n"
	if got != exitDone || stdout != want || stderr != "" {
		t.Errorf("exit status %d, %q, %q; want %d, %q", got, stdout, stderr, exitDone, want)
	}
	since := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	if !asked.Load().Since.Equal(since) {
		t.Errorf("asked since %v, want %v", asked.Load().Since, since)
	}
	got, stdout, _ = haldir("events", "--run-dir", dir, "--json")
	if got != exitDone || strings.Count(stdout, "\n") != 3 {
		t.Errorf("as JSON: exit status %d, %q; want three lines", got, stdout)
	}
	first, _, _ := strings.Cut(stdout, "\n")
	var e journal.Event
	err := json.Unmarshal([]byte(first), &e)
	if err != nil || e.ID != 7 {
		t.Errorf("as JSON: the first line is %q (%v), want event 7", first, err)
	}
	got, _, stderr = haldir("events", "--run-dir", dir, "--since", "lately")
	if got != exitUsage || !strings.Contains(stderr, `"lately": expected an age`) {
		t.Errorf("a wrong time: exit status %d, %q", got, stderr)
	}
}

// After a crash, an operator needs the events, although no daemon can answer.
func TestEventsWithoutTheDaemon(t *testing.T) {
	state := t.TempDir()
	j := journal.New(journal.Path(state))
	j.Start()
	at := time.Date(2030, 1, 2, 12, 0, 0, 0, time.Local)
	j.Add(journal.Event{At: at, Kind: journal.KindStart, Subject: "director"})
	j.Add(journal.Event{At: at.Add(time.Hour), Kind: journal.KindStop, Subject: "node"})
	j.Close(testenv.Patience)
	since := at.Add(time.Minute).Format(time.RFC3339)
	got, stdout, stderr := haldir("events", "--run-dir", t.TempDir(), "--state-dir", state, "--since", since)
	const want = "2030-01-02 13:00:00.000  stop node\n"
	if got != exitDone || stdout != want {
		t.Errorf("exit status %d, %q; want %d, %q", got, stdout, exitDone, want)
	}
	if !strings.Contains(stderr, "haldir is not running here") {
		t.Errorf("%q does not mention the missing daemon", stderr)
	}
}

// errPipe ends a command that follows events forever.
var errPipe = errors.New("nobody reads")

// twoWrites accepts two lines and then fails.
type twoWrites struct {
	mu   sync.Mutex
	text strings.Builder
}

func (w *twoWrites) Write(b []byte) (int, error) {
	if w.lines() == 2 {
		return 0, errPipe
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.Write(b)
}

func (w *twoWrites) lines() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.Count(w.text.String(), "\n")
}

func TestFollowRequestsNewerEvents(t *testing.T) {
	var asked atomic.Pointer[api.EventsRequest]
	at := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	dir := serveBackend(t, journalBackend{
		asked: &asked,
		events: []journal.Event{
			{ID: 7, At: at, Kind: journal.KindStart},
			{ID: 8, At: at, Kind: journal.KindStop},
		},
	})
	ctx, stop := context.WithCancel(t.Context())
	stdout := &twoWrites{}
	ended := make(chan int, 1)
	args := []string{"events", "--follow", "--run-dir", dir}
	go func() { ended <- cli.Run(ctx, release, args, stdout, io.Discard) }()
	testenv.Await(t, "a request for what follows the last event", func() bool {
		request := asked.Load()
		return request != nil && request.After == 8
	})
	if got := stdout.lines(); got != 2 {
		t.Errorf("%d lines were printed, want 2", got)
	}
	stop()
	if status := <-ended; status != exitDone {
		t.Errorf("exit status %d, want it to end quietly", status)
	}
}

// pairBackend always returns the same events.
type pairBackend struct {
	fixedBackend
	result api.EventsResult
}

func (p pairBackend) Events(context.Context, api.EventsRequest) (api.EventsResult, error) {
	return p.result, nil
}

func TestEventsOfThePairAreMergedAndMissingNodesNamed(t *testing.T) {
	at := time.Date(2030, 1, 2, 12, 0, 0, 0, time.Local)
	move := &journal.Move{Routers: []string{"web"}, From: "lvs1", To: "lvs2", Kind: journal.MoveFailure, Cause: "why"}
	takeover := journal.Event{At: at, Kind: journal.KindTakeover, Subject: "web", Move: move, Gained: true}
	dir := serveBackend(t, pairBackend{result: api.EventsResult{
		Node:   "lvs1",
		Events: []journal.Event{{At: at.Add(time.Second), Kind: journal.KindStart}},
		Others: []api.OtherEvents{
			{Node: "lvs2", Events: []journal.Event{takeover}},
			{Node: "lvs3", Problem: api.PartnerSilent},
		},
	}})
	for flag, want := range map[string]string{
		"--moves=false": "2030-01-02 12:00:00.000  lvs2  takeover web\n2030-01-02 12:00:01.000  lvs1  start\n",
		"--moves":       "2030-01-02 12:00:00.000  lvs1 -> lvs2  failure  web: why\n",
	} {
		got, stdout, stderr := haldir("events", "--run-dir", dir, "--pair", flag)
		if got != exitProblem || stdout != want || !strings.Contains(stderr, "lvs3") {
			t.Errorf("%s: exit status %d, %q, %q; want %d, %q", flag, got, stdout, stderr, exitProblem, want)
		}
	}
}
