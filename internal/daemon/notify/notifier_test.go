package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/script"
)

var edge = Subject{Name: "edge"}

// rig is a Notifier with fake programs and URLs.
type rig struct {
	*Notifier
	t *testing.T

	mu      sync.Mutex
	calls   []string
	env     []string      // of the last program
	runTime time.Duration // of each program
	deaf    bool          // no URL answers
	runErr  error         // of each program
}

func newRig(t *testing.T, path string) *rig {
	r := &rig{t: t}
	r.Notifier = New(Options{Path: path, Run: r.run, Post: r.post, Log: slog.New(slog.DiscardHandler)})
	hook := func(state string) []Hook {
		return []Hook{{Command: []string{"/" + state}, Timeout: 10 * time.Second}}
	}
	withURL := Hook{Command: []string{"/program"}, URL: "http://host/x?secret", Timeout: time.Second}
	withKeepalivedArgs := Hook{Command: []string{"/any"}, Words: true, Timeout: time.Second}
	withoutTimeout := Hook{Command: []string{"/promote"}}
	r.Set(map[Subject]Hooks{
		edge: {
			Master: hook("master"),
			Backup: hook("backup"),
			Fault:  hook("fault"),
			Stop:   hook("stop"),
		},
		{Name: "other"}:            {Master: hook("other")},
		{Name: "url"}:              {Master: {withURL}, Backup: hook("down")},
		{Name: "g", Group: true}:   {Master: {withKeepalivedArgs}},
		{Name: "silent in backup"}: {Master: hook("loud")},
		{Name: "unlimited"}:        {Master: {withoutTimeout}, Backup: hook("backup")},
	})
	return r
}

func (r *rig) record(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls = append(r.calls, what)
}

func (r *rig) run(ctx context.Context, c script.Command) (script.Result, error) {
	r.record(strings.Join(c.Args, " "))
	r.mu.Lock()
	r.env = c.Env
	takes, fails := r.runTime, r.runErr
	r.mu.Unlock()
	select {
	case <-time.After(takes):
	case <-ctx.Done():
		r.record("killed")
		return script.Result{}, ctx.Err()
	}
	return script.Result{}, fails
}

func (r *rig) post(_ context.Context, url string, body []byte) error {
	r.mu.Lock()
	deaf := r.deaf
	r.mu.Unlock()
	if deaf {
		r.record("unanswered")
		return errors.New("connection refused")
	}
	r.record("POST " + url)
	var b Body
	if err := json.Unmarshal(body, &b); err != nil {
		r.t.Errorf("body %s: %v", body, err)
	}
	return nil
}

func (r *rig) tell(name string, states ...State) {
	for _, s := range states {
		r.Enqueue(Event{Subject: Subject{Name: name}, State: s, At: time.Now()}, nil)
	}
}

// wantNothing checks that no program or URL was called since the last check.
func (r *rig) wantNothing(label string) {
	r.t.Helper()
	r.wantRecorded(label)
}

// wantRecorded checks what the fake programs and URLs have recorded since the last check.
func (r *rig) wantRecorded(label string, want ...string) {
	r.t.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(r.calls, want) {
		r.t.Errorf("%s: %q, want %q", label, r.calls, want)
	}
	r.calls = nil
}

func (r *rig) closeNow() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	r.Close(ctx)
}

// withFakeTime runs a test with a new rig on fake time.
func withFakeTime(t *testing.T, test func(t *testing.T, r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, filepath.Join(t.TempDir(), "notify.json"))
		defer r.closeNow()
		test(t, r)
	})
}

// Each subject runs one event at a time, and keeps only the latest of the others.
func TestEventsAreSerialAndCoalesce(t *testing.T) {
	withFakeTime(t, func(t *testing.T, r *rig) {
		r.runTime = time.Second
		r.tell("edge", Backup)
		synctest.Wait()
		r.tell("edge", Master, Backup, Fault, Master)
		r.wantRecorded("while the first runs", "/backup")
		time.Sleep(time.Second)
		r.wantRecorded("then", "/master")
		time.Sleep(10 * time.Second)
		r.wantNothing("at last")
	})
}

// A repeated state keeps the reason of its first event.
func TestReasonIsThatOfTheChange(t *testing.T) {
	withFakeTime(t, func(t *testing.T, r *rig) {
		settled := make(chan struct{})
		awaitSettled := func(context.Context) { <-settled }
		for _, reason := range []string{"master silent", "second master heard"} {
			r.Enqueue(Event{Subject: edge, State: Master, Reason: reason}, awaitSettled)
		}
		close(settled)
		r.wantRecorded("a takeover that was followed by news", "/master")
		if want := "HALDIR_REASON=master silent"; !slices.Contains(r.env, want) {
			t.Errorf("the program was given %q, want %s", r.env, want)
		}
	})
}

func TestLastDeliveredStateIsNotRepeated(t *testing.T) {
	withFakeTime(t, func(t *testing.T, r *rig) {
		r.runTime = time.Second
		r.tell("edge", Master)
		synctest.Wait()
		r.tell("edge", Backup, Master)
		time.Sleep(5 * time.Second)
		r.wantRecorded("there and back during the run", "/master")
	})
}

func TestSubjectsAreIndependent(t *testing.T) {
	withFakeTime(t, func(t *testing.T, r *rig) {
		r.runTime = time.Hour
		r.tell("edge", Master)
		synctest.Wait()
		r.tell("other", Master)
		r.wantRecorded("both", "/master", "/other")
	})
}

func TestTellingNeverWaits(t *testing.T) {
	withFakeTime(t, func(t *testing.T, r *rig) {
		r.runTime = time.Hour
		begun := time.Now()
		for range 1000 {
			r.tell("edge", Master, Backup)
			r.tell("nobody", Master)
		}
		if took := time.Since(begun); took != 0 {
			t.Errorf("took %v", took)
		}
		synctest.Wait()
		if n := len(r.queues); n != 1 {
			t.Errorf("%d queues, want only that of edge", n)
		}
	})
}

func TestProgramIsBoundedInTime(t *testing.T) {
	withFakeTime(t, func(t *testing.T, r *rig) {
		r.runTime = time.Hour
		r.tell("edge", Master)
		time.Sleep(10 * time.Second)
		r.wantRecorded("after the timeout", "/master", "killed")
		got := r.Reports()[edge]
		killed := got.Took == 10*time.Second && got.Problem == "/master: killed after 10s"
		if got.State != Master || got.Running || !killed {
			t.Errorf("report %+v", got)
		}
		r.runTime = 0
		r.tell("edge", Backup)
		r.wantRecorded("then", "/backup")
		if got := r.Reports()[edge]; got.State != Backup || got.Problem != "" {
			t.Errorf("report %+v", got)
		}
	})
}

// A program without a limit delays the next notification only for a while.
func TestProgramWithoutLimit(t *testing.T) {
	unlimited := Subject{Name: "unlimited"}
	withFakeTime(t, func(t *testing.T, r *rig) {
		r.runTime = time.Hour
		r.tell("unlimited", Master)
		synctest.Wait()
		r.runTime = 0
		r.tell("unlimited", Backup)
		time.Sleep(defaultTimeout - time.Second)
		r.wantRecorded("while the next state waits", "/promote")
		time.Sleep(time.Second)
		r.wantRecorded("when it no longer waits", "/backup")
		if !r.Reports()[unlimited].Running {
			t.Error("the report does not show the running program")
		}
		time.Sleep(time.Hour)
		r.wantNothing("at the end")
		if got := r.Reports()[unlimited]; got.Running || got.State != Backup {
			t.Errorf("report %+v", got)
		}
	})
}

func TestStoppedProgramWithoutLimitIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "notify.json")
		r := newRig(t, path)
		r.runTime = time.Hour
		r.tell("unlimited", Master)
		time.Sleep(time.Minute)
		r.closeNow()
		r.wantRecorded("before the restart", "/promote", "killed")
		r = newRig(t, path)
		r.tell("unlimited", Master)
		r.wantRecorded("after the restart", "/promote")
		r.closeNow()
	})
}

func TestProgramThatFailsIsNotRepeated(t *testing.T) {
	withFakeTime(t, func(t *testing.T, r *rig) {
		r.runErr = errors.New("ended badly")
		r.tell("edge", Master)
		time.Sleep(time.Hour)
		r.wantRecorded("in an hour", "/master")
		got := r.Reports()[edge]
		if !strings.Contains(got.Problem, "ended badly") || !got.RetryAt.IsZero() {
			t.Errorf("report %+v", got)
		}
	})
}

// The file system of the program may not be mounted yet.
func TestProgramThatDidNotStartIsTriedAgain(t *testing.T) {
	withFakeTime(t, func(t *testing.T, r *rig) {
		r.runErr = fmt.Errorf("%w: no such file", script.ErrNotStarted)
		r.tell("edge", Master)
		time.Sleep(3500 * time.Millisecond)
		r.wantRecorded("after 0, 1 and 3 seconds", "/master", "/master", "/master")
		got := r.Reports()[edge]
		if !strings.Contains(got.Problem, "no such file") || got.RetryAt.IsZero() {
			t.Errorf("report %+v, want another attempt", got)
		}
		r.mu.Lock()
		r.runErr = nil
		r.mu.Unlock()
		time.Sleep(time.Hour)
		r.wantRecorded("once it starts", "/master")
	})
}

// The URL is retried until it answers, but the program of the same hook runs only once.
func TestURLIsTriedUntilItAnswers(t *testing.T) {
	withFakeTime(t, func(t *testing.T, r *rig) {
		r.deaf = true
		r.tell("url", Master)
		time.Sleep(3500 * time.Millisecond)
		r.wantRecorded("after 0, 1 and 3 seconds", "/program", "unanswered", "unanswered", "unanswered")
		url := Subject{Name: "url"}
		got := r.Reports()[url]
		if got.Problem != "http://host: connection refused" || got.RetryAt.IsZero() {
			t.Errorf("report %+v, want only the host of the URL, and another attempt", got)
		}
		time.Sleep(10 * time.Minute)
		r.mu.Lock()
		if n := len(r.calls); n < 8 || n > 16 {
			t.Errorf("%d attempts in ten minutes", n)
		}
		r.calls = nil
		r.deaf = false
		r.mu.Unlock()
		time.Sleep(maxPause)
		r.wantRecorded("once it answers", "POST http://host/x?secret")
		time.Sleep(time.Hour)
		r.wantNothing("then")
	})
}

func TestSameStateOnceMoreDoesNotRepeatTheProgram(t *testing.T) {
	withFakeTime(t, func(t *testing.T, r *rig) {
		r.deaf = true
		r.tell("url", Master)
		r.wantRecorded("at first", "/program", "unanswered")
		r.tell("url", Master)
		r.wantRecorded("once more", "unanswered")
	})
}

func TestNewEventReplacesRetry(t *testing.T) {
	withFakeTime(t, func(t *testing.T, r *rig) {
		r.deaf = true
		r.tell("url", Master)
		time.Sleep(time.Millisecond)
		r.tell("url", Backup)
		time.Sleep(time.Hour)
		r.wantRecorded("in an hour", "/program", "unanswered", "/down")
	})
}

// An interrupted notification does not count as delivered.
func TestReturnToStateAfterFailedAttemptIsDelivered(t *testing.T) {
	withFakeTime(t, func(t *testing.T, r *rig) {
		r.tell("url", Backup)
		r.wantRecorded("at first", "/down")
		r.deaf = true
		r.tell("url", Master)
		time.Sleep(time.Millisecond)
		r.wantRecorded("the program was told", "/program", "unanswered")
		r.tell("url", Backup)
		r.wantRecorded("back", "/down")
	})
}

// The next process neither repeats nor loses notifications.
func TestNextProcessContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "notify.json")
		r := newRig(t, path)
		r.tell("edge", Master)
		r.tell("silent in backup", Backup)
		r.wantRecorded("at first", "/master")
		r.closeNow()
		r = newRig(t, path)
		r.tell("edge", Master)
		r.wantNothing("the same state")
		r.runTime = time.Hour
		r.tell("edge", Backup)
		r.wantRecorded("another", "/backup")
		r.closeNow() // while it runs
		r = newRig(t, path)
		r.tell("edge", Backup)
		r.wantRecorded("what was not finished", "/backup")
		r.closeNow()
	})
}

func TestCloseWaitsWithinItsBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		waits := map[time.Duration]time.Duration{ // by the run time of the program
			time.Second: time.Second,
			time.Hour:   5 * time.Second,
		}
		for takes, want := range waits {
			r := newRig(t, filepath.Join(t.TempDir(), "notify.json"))
			r.runTime = takes
			r.tell("edge", Stop)
			synctest.Wait()
			begun := time.Now()
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			r.Close(ctx)
			cancel()
			if took := time.Since(begun); took != want {
				t.Errorf("with a program of %v Close took %v, want %v", takes, took, want)
			}
			synctest.Wait()
			before := len(r.calls)
			r.tell("edge", Master)
			synctest.Wait()
			if len(r.calls) > before {
				t.Errorf("after Close: %q", r.calls)
			}
		}
	})
}

func TestReadyComesBeforeTheHooks(t *testing.T) {
	withFakeTime(t, func(t *testing.T, r *rig) {
		r.Enqueue(Event{Subject: edge, State: Master}, func(context.Context) {
			time.Sleep(time.Second)
			r.record("ready")
		})
		time.Sleep(time.Second)
		r.wantRecorded("in order", "ready", "/master")
	})
}

// Scripts written for keepalived receive their usual arguments.
func TestWordsAndEnvironment(t *testing.T) {
	e := Event{
		Subject:  Subject{Group: true, Name: "g"},
		Node:     "lvs1",
		Old:      Backup,
		State:    Master,
		Priority: 150,
		Reason:   "master silent",
		Detail:   "script down: -60",
		At:       time.Date(2020, 1, 2, 3, 4, 5, 600, time.UTC),
		Move:     journal.Move{Kind: journal.MovePlanned, From: "lvs2"},
	}
	h := Hook{Command: []string{"/any", "x"}, Words: true}
	wantArguments := []string{"/any", "x", "GROUP", "g", "MASTER", "150"}
	if got := h.arguments(e); !slices.Equal(got, wantArguments) {
		t.Errorf("arguments %q, want %q", got, wantArguments)
	}
	h.Words = false
	if got := h.arguments(e); !slices.Equal(got, h.Command) {
		t.Errorf("arguments %q, want %q", got, h.Command)
	}
	want := []string{
		"HALDIR_TYPE=GROUP", "HALDIR_NAME=g", "HALDIR_STATE=MASTER", "HALDIR_PRIORITY=150", "HALDIR_OLD_STATE=BACKUP",
		"HALDIR_REASON=master silent", "HALDIR_DETAIL=script down: -60",
		"HALDIR_NODE=lvs1", "HALDIR_TIME=2020-01-02T03:04:05.0000006Z",
		"HALDIR_TEXT=lvs1: group g is master (master silent: script down: -60)",
		"HALDIR_MOVE=planned", "HALDIR_OLD_MASTER=lvs2",
	}
	if got := e.environment(); !slices.Equal(got, want) {
		t.Errorf("environment %q, want %q", got, want)
	}
	body, err := json.Marshal(e.body())
	wantBody := `{"version":1,"type":"group","name":"g","node":"lvs1","old_state":"backup","state":"master",` +
		`"priority":150,"reason":"master silent","detail":"script down: -60",` +
		`"time":"2020-01-02T03:04:05.0000006Z","move":"planned","old_master":"lvs2",` +
		`"text":"lvs1: group g is master (master silent: script down: -60)"}`
	if err != nil || string(body) != wantBody {
		t.Errorf("body %s, want %s", body, wantBody)
	}
}

// Only the new program runs. The others already know the state.
func TestNewHookReceivesCurrentState(t *testing.T) {
	withFakeTime(t, func(t *testing.T, r *rig) {
		r.tell("edge", Master)
		r.wantRecorded("at first", "/master")
		old := Hook{Command: []string{"/master"}, Timeout: time.Second}
		added := Hook{Command: []string{"/new"}, Timeout: time.Second}
		both := Hooks{Master: {old, added}}
		r.Set(map[Subject]Hooks{edge: both})
		r.tell("edge", Master)
		r.wantRecorded("with another program", "/new")
		r.tell("edge", Master)
		r.wantNothing("once more")
	})
}

func TestAgainRepeatsState(t *testing.T) {
	withFakeTime(t, func(t *testing.T, r *rig) {
		r.runTime = time.Second
		r.tell("edge", Master)
		synctest.Wait()
		r.Enqueue(Event{Subject: edge, State: Master, Again: true}, nil) // while the first one runs
		time.Sleep(5 * time.Second)
		r.wantRecorded("during the first run", "/master", "/master")
		r.Enqueue(Event{Subject: edge, State: Master, Again: true}, nil)
		time.Sleep(5 * time.Second)
		r.wantRecorded("after it", "/master")
	})
}

func TestRemovedHookIsNotTriedAgain(t *testing.T) {
	withFakeTime(t, func(t *testing.T, r *rig) {
		r.deaf = true
		url := Subject{Name: "url"}
		r.tell("url", Master)
		r.wantRecorded("at first", "/program", "unanswered")
		r.Set(map[Subject]Hooks{edge: {}})
		if got, there := r.Reports()[url]; there {
			t.Errorf("without the hook: report %+v", got)
		}
		time.Sleep(time.Hour)
		r.wantNothing("in an hour")
		if got, there := r.Reports()[url]; there {
			t.Errorf("an hour later: report %+v", got)
		}
	})
}

func TestTextOfAnEvent(t *testing.T) {
	real := Subject{Service: true, Name: "web", Real: "192.0.2.11"}
	tests := map[string]Event{
		"web2: edge is master (master resigned)": {Subject: edge, State: Master, Reason: "master resigned"},
		"Not redundant: web1 is silent. Sent by web2.": {
			Subject: Subject{Name: "edge", Topic: Peers},
			State:   PeerLost,
			Reason:  "Not redundant: web1 is silent.",
		},
		"web2: real server 192.0.2.11 of web is down (&lt;!channel&gt; &amp; co)": {
			Subject: real,
			State:   RealDown,
			Reason:  "<!channel> & co",
		},
		"web2: edge is backup": {Subject: edge, State: Backup},
	}
	for want, e := range tests {
		e.Node = "web2"
		if got := e.body().Text; got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestARepeatedMasterEventClaimsNoTakeover(t *testing.T) {
	e := Event{Subject: edge, Node: "lvs1", State: Master, Reason: "master silent", Again: true}
	if got, want := e.text(), "lvs1: edge stays master after a split brain"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
