package checker

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/track"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patience bounds every wait of a test.
const patience = 20 * time.Second

// rig is a checker with the director's end of its link.
type rig struct {
	oneProcessor atomic.Bool

	t        *testing.T
	director supervisor.Link
	stop     context.CancelFunc
	ended    chan error
	log      *journal
}

// journal is a log that can be read while it is written.
type journal struct {
	mu   sync.Mutex
	text strings.Builder
}

func (j *journal) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(p)
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}

func startChecker(t *testing.T) *rig {
	t.Helper()
	director, link := supervisor.Pipe()
	ctx, stop := context.WithCancel(context.Background())
	r := &rig{t: t, director: director, stop: stop, ended: make(chan error, 1), log: &journal{}}
	log := slog.New(slog.NewTextHandler(r.log, nil))
	go func() { r.ended <- Run(ctx, Options{Director: link, OneProcessor: r.oneProcessor.Store, Log: log}) }()
	t.Cleanup(func() {
		stop()
		_ = r.awaitEnd()
		_ = director.Close()
		_ = link.Close()
	})
	var hello supervisor.Hello
	err := r.next(supervisor.KindHello).Decode(&hello)
	if err != nil || hello.PID != os.Getpid() {
		t.Errorf("hello of process %d (%v), want %d", hello.PID, err, os.Getpid())
	}
	return r
}

func (r *rig) awaitEnd() error {
	r.t.Helper()
	select {
	case err := <-r.ended:
		r.ended <- err // for the next call
		return err
	case <-time.After(patience):
		r.t.Fatal("the checker does not end")
		return nil
	}
}

func (r *rig) send(kind string, body any) {
	r.t.Helper()
	if err := r.director.Send(kind, "", body); err != nil {
		r.t.Fatal(err)
	}
}

// next receives a message of this kind, and drops verdicts and digests before it.
func (r *rig) next(kind string) supervisor.Message {
	r.t.Helper()
	timeout := time.After(patience)
	for {
		select {
		case m, ok := <-r.director.Receive():
			if !ok {
				r.t.Fatalf("the link is closed, want %q", kind)
			}
			if m.Kind == kind {
				return m
			}
			if m.Kind != KindVerdict && m.Kind != KindDigest {
				r.t.Fatalf("received %q, want %q", m.Kind, kind)
			}
		case <-timeout:
			r.t.Fatalf("no %q came", kind)
		}
	}
}

// awaitVerdict waits for a verdict with this status.
func (r *rig) awaitVerdict(id string, status healthcheck.Status) healthcheck.Verdict {
	r.t.Helper()
	for {
		var v healthcheck.Verdict
		if err := r.next(KindVerdict).Decode(&v); err != nil {
			r.t.Fatal(err)
		}
		if v.ID == id && v.Status == status {
			return v
		}
	}
}

// snapshot sends hello, like a director that starts, and returns the verdicts in the answer.
func (r *rig) snapshot() map[string]healthcheck.Verdict {
	r.t.Helper()
	r.send(supervisor.KindHello, supervisor.Hello{PID: 1})
	m := r.next(KindVerdicts)
	var all Verdicts
	if err := m.Decode(&all); err != nil {
		r.t.Fatal(err)
	}
	if all.Verdicts == nil {
		r.t.Errorf("the verdicts are %s, want a map", m.Body)
	}
	return all.Verdicts
}

// servers returns the address of a server that accepts connections, and one that refuses them.
func servers(t *testing.T) (answers, refuses netip.AddrPort) {
	t.Helper()
	listen := func() *net.TCPListener {
		l, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	open := listen()
	closed := listen()
	t.Cleanup(func() { _ = open.Close() })
	refuses = closed.Addr().(*net.TCPAddr).AddrPort()
	_ = closed.Close()
	return open.Addr().(*net.TCPAddr).AddrPort(), refuses
}

func target(id string, address netip.AddrPort) healthcheck.Target {
	return healthcheck.Target{
		ID:      id,
		Type:    "tcp",
		Address: address,
		Every:   healthcheck.MinEvery,
		Timeout: time.Second,
		Rise:    2,
		Fall:    3,
	}
}

func TestTargetsAreCheckedAndVerdictsSent(t *testing.T) {
	answers, refuses := servers(t)
	r := startChecker(t)
	if got := r.snapshot(); len(got) != 0 {
		t.Errorf("verdicts before any target: %v", got)
	}
	r.send(KindTargets, Targets{Targets: []healthcheck.Target{target("a", answers), target("b", refuses)}})
	r.awaitVerdict("a", healthcheck.Up)
	down := r.awaitVerdict("b", healthcheck.Down)
	if down.Reason != "connection refused" {
		t.Errorf("verdict of a server that refuses: %+v", down)
	}
	if down.Checked.IsZero() || down.Since.IsZero() {
		t.Errorf("the verdict lacks a time: %+v", down)
	}
	got := r.snapshot()
	if len(got) != 2 {
		t.Errorf("the snapshot has %v, want two verdicts", got)
	}
	if got["a"].Status != healthcheck.Up || got["b"].Status != healthcheck.Down {
		t.Errorf("the snapshot has %v, want a up and b down", got)
	}

	r.send(KindTargets, Targets{Targets: []healthcheck.Target{target("b", refuses)}})
	got = r.snapshot()
	if _, hasB := got["b"]; !hasB || len(got) != 1 {
		t.Errorf("the snapshot has %v after a was dropped, want b", got)
	}
}

// The list of processes cannot be read in time: the name of a process is a pipe without a writer.
func TestLateProcessTrackerKeepsLastResult(t *testing.T) {
	root := t.TempDir()
	name := filepath.Join(root, "2", "comm")
	if err := os.Mkdir(filepath.Dir(name), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mkfifo(name, 0o600); err != nil {
		t.Fatal(err)
	}
	late := target("haproxy", netip.MustParseAddrPort("127.0.0.1:1"))
	late.Type = track.TypeProcess
	late.Options = track.Encode(track.Process{Name: "haproxy", Root: root})
	late.Timeout = 10 * time.Millisecond
	late.Fall = 1
	r := startChecker(t)
	r.send(KindTargets, Targets{
		Targets: []healthcheck.Target{late},
		Known:   map[string]healthcheck.Verdict{late.ID: {ID: late.ID, Status: healthcheck.Up}},
	})
	var v healthcheck.Verdict
	err := r.next(KindVerdict).Decode(&v)
	if err != nil {
		t.Error(err)
	}
	if v.Status != healthcheck.Up || v.Reason != healthcheck.ReasonCannot {
		t.Errorf("verdict %+v, want up, because nothing else is known", v)
	}
	writer, err := os.OpenFile(name, os.O_WRONLY, 0) // ends the read
	if err != nil {
		t.Fatal(err)
	}
	_ = writer.Close()
}

func TestRestartedCheckerKeepsKnownVerdicts(t *testing.T) {
	answers, refuses := servers(t)
	r := startChecker(t)
	since := time.Now().Add(-time.Hour).UTC()
	slow := target("up before", refuses)
	slow.Fall = 1_000_000
	careful := target("down before", answers)
	careful.Rise = 1_000_000 // a target without a known verdict would be up after its first success
	r.send(KindTargets, Targets{
		Targets: []healthcheck.Target{slow, careful},
		Known: map[string]healthcheck.Verdict{
			"up before":   {ID: "up before", Status: healthcheck.Up, Since: since},
			"down before": {ID: "down before", Status: healthcheck.Down, Since: since},
		},
	})
	statuses := map[string]healthcheck.Status{"up before": healthcheck.Up, "down before": healthcheck.Down}
	for id, want := range statuses {
		deadline := time.Now().Add(patience)
		for {
			if time.Now().After(deadline) {
				t.Fatalf("%s was not checked", id)
			}
			v := r.snapshot()[id]
			if v.Status != want || !v.Since.Equal(since) {
				t.Fatalf("%s: %v since %v, want %v since %v", id, v.Status, v.Since, want, since)
			}
			if !v.Checked.IsZero() {
				break // a result of this checker has kept the known status
			}
		}
	}
}

// An unchanged target does not cause a separate message.
func TestUnchangedVerdictsAreReportedInDigests(t *testing.T) {
	answers, _ := servers(t)
	r := startChecker(t)
	r.send(KindTargets, Targets{Targets: []healthcheck.Target{target("a", answers), target("b", answers)}})
	verdicts := map[string]healthcheck.Verdict{"a": r.awaitVerdict("a", healthcheck.Up)}
	secondLater := verdicts["a"].Checked.Add(time.Second)
	for !verdicts["a"].Checked.After(secondLater) {
		m := r.next(KindDigest)
		var d healthcheck.Digest
		if err := m.Decode(&d); err != nil || len(d.IDs) == 0 {
			t.Fatalf("digest %s (%v), want the confirmed verdicts", m.Body, err)
		}
		d.Confirm(verdicts)
	}
	v := verdicts["a"]
	if len(verdicts) != 1 || v.Status != healthcheck.Up || v.Duration <= 0 {
		t.Errorf("after the digests it is %+v, want only a, up and with a duration", verdicts)
	}
}

func TestHistoryAnswersRequest(t *testing.T) {
	_, refuses := servers(t)
	r := startChecker(t)
	r.send(KindTargets, Targets{Targets: []healthcheck.Target{target("b", refuses)}})
	r.awaitVerdict("b", healthcheck.Down)
	r.send(KindHistoryRequest, HistoryRequest{ID: 7, Targets: []string{"b", "nobody"}})
	var h History
	if err := r.next(KindHistory).Decode(&h); err != nil {
		t.Fatal(err)
	}
	if h.ID != 7 {
		t.Errorf("the history has the ID %d, want that of the request", h.ID)
	}
	records := h.Records["b"]
	if len(h.Records) != 1 || len(records) == 0 {
		t.Fatalf("history %+v, want the records of b only", h)
	}
	if !records[0].Failed || records[0].Reason != "connection refused" {
		t.Errorf("history %+v, want the refusals of b", h)
	}
}

func TestInvalidMessagesAreIgnored(t *testing.T) {
	answers, _ := servers(t)
	tests := []struct{ name, kind, body, log string }{
		{"unknown kind", "dance", `{}`, "unknown kind"},
		{"targets of another shape", KindTargets, `"all"`, "decoding"},
		{"a target of another shape", KindTargets, `{"targets":[{"address":"nowhere"}]}`, "decoding"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			r := startChecker(t)
			r.send(KindTargets, Targets{Targets: []healthcheck.Target{target("a", answers)}})
			r.awaitVerdict("a", healthcheck.Up)
			r.send(test.kind, json.RawMessage(test.body))
			if got := r.snapshot(); got["a"].Status != healthcheck.Up {
				t.Errorf("afterwards the verdicts are %v, want a up", got)
			}
			if log := r.log.String(); !strings.Contains(log, test.log) {
				t.Errorf("the log has %q, want %q", log, test.log)
			}
		})
	}
}

func TestInvalidTargetHasTheReasonAndAffectsNoOther(t *testing.T) {
	answers, _ := servers(t)
	r := startChecker(t)
	bad := target("bad", answers)
	bad.Type = "pigeon"
	r.send(KindTargets, Targets{Targets: []healthcheck.Target{bad, target("a", answers)}})
	r.awaitVerdict("a", healthcheck.Up)
	v := r.snapshot()["bad"]
	if v.Status != healthcheck.Unknown || !strings.Contains(v.Detail, `"pigeon"`) {
		t.Errorf("verdict of a target of no known type: %+v", v)
	}
}

func TestEnd(t *testing.T) {
	t.Run("asked", func(t *testing.T) {
		r := startChecker(t)
		r.stop()
		if err := r.awaitEnd(); err != nil {
			t.Errorf("Run = %v, want nil", err)
		}
	})
	t.Run("the director's end is gone", func(t *testing.T) {
		r := startChecker(t)
		_ = r.director.Close()
		if err := r.awaitEnd(); !errors.Is(err, supervisor.ErrClosed) {
			t.Errorf("Run = %v, want %v", err, supervisor.ErrClosed)
		}
	})
}

func TestOnlyAFewChecksWithoutProgramsShareOneProcessor(t *testing.T) {
	address, _ := servers(t)
	var many []healthcheck.Target
	for i := range fewTargets + 1 {
		many = append(many, target(strconv.Itoa(i), address))
	}
	program := target("program", address)
	program.Type = "exec"
	r := startChecker(t)
	for _, step := range []struct {
		targets []healthcheck.Target
		one     bool
	}{
		{many[1:], true}, {many, false}, {nil, true}, {[]healthcheck.Target{program}, false},
	} {
		r.send(KindTargets, Targets{Targets: step.targets})
		r.send(KindHistoryRequest, HistoryRequest{})
		r.next(KindHistory)
		if got := r.oneProcessor.Load(); got != step.one {
			t.Errorf("with %d targets, the limit of one processor is %v", len(step.targets), got)
		}
	}
}
