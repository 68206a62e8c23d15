package drill

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/drill/probe"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// rehearsed simulates lvs1 of a pair.
type rehearsed struct {
	api.Backend

	mu     sync.Mutex
	status api.Status
	notes  []string
	others []api.OtherEvents
	meddle func(*rehearsed) // called during the fault, with the lock held
	// refusal is the problem with which a failback is refused, if it is.
	refusal string
}

func (r *rehearsed) Status(context.Context) (api.Status, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.status
	s.At = time.Now()
	s.Routers = slices.Clone(s.Routers)
	s.Directors = slices.Clone(s.Directors)
	return s, nil
}

func (r *rehearsed) Reload(context.Context) (api.ReloadResult, error) {
	return api.ReloadResult{}, errors.New("nobody asked for that")
}

func (r *rehearsed) Failover(context.Context, api.FailoverRequest) (api.FailoverResult, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.status.Routers[0].State = "backup"
	if r.meddle != nil {
		r.meddle(r)
	}
	return api.FailoverResult{}, nil
}

func (r *rehearsed) Failback(context.Context, api.FailbackRequest) (api.FailoverResult, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.refusal != "" {
		r.status.Routers[0].Ceded = true
		return api.FailoverResult{Handovers: []api.Handover{{Router: "edge", Problem: r.refusal}}}, nil
	}
	r.status.Routers[0].State = "master"
	return api.FailoverResult{}, nil
}

func (r *rehearsed) NoteDrill(_ context.Context, n api.DrillNote) (api.DrillNote, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notes = append(r.notes, n.What)
	return n, nil
}

func (r *rehearsed) Events(context.Context, api.EventsRequest) (api.EventsResult, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return api.EventsResult{Others: r.others}, nil
}

// watcher is a probe that gets an answer to every request.
type watcher struct {
	from  time.Time
	spoil func(*report.Clients)
	gone  error // the error of a probe that does not report
	// returns is set when the drill has asked for connections for the return.
	returns bool
}

func (w *watcher) BeforeReturn() { w.returns = true }

func (w *watcher) Start(context.Context, probe.Options) error {
	w.from = time.Now()
	return nil
}

func (w *watcher) Progress() probe.Progress {
	return probe.Progress{Sent: 1, Answered: 1, Calm: steadyPeriod}
}

func (w *watcher) Stop(context.Context) (report.Clients, []report.Clock, error) {
	c := report.Clients{
		Node: "client1",
		Streams: []report.Stream{
			{Address: "192.0.2.100:80", From: w.from, To: time.Now(), Sent: 100, Answered: 100},
		},
	}
	if w.spoil != nil {
		w.spoil(&c)
	}
	return c, nil, w.gone
}

// rehearsal returns a drill of the node and its output. The guard is a goroutine.
func rehearsal(t *testing.T, r *rehearsed, w *watcher) (d *Drill, said *strings.Builder) {
	t.Helper()
	dir, err := os.MkdirTemp("", "drill") // short enough for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	socket := filepath.Join(dir, api.SocketName)
	listener, err := api.Listen(socket)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	served := make(chan error, 1)
	quiet := slog.New(slog.DiscardHandler)
	go func() { served <- api.Serve(ctx, listener, r, quiet) }()
	t.Cleanup(func() {
		stop()
		<-served
	})

	newNode := func() *Node {
		return &Node{Client: api.NewClient(socket), RunDir: dir}
	}
	r.status = healthyStatus()
	r.status.Processes[0].Since = time.Now().Add(-time.Hour)
	r.status.Routers[0].Interface = "no such interface"
	plan, err := NewPlan(failoverFault, nil, time.Second, Timers{}, r.status)
	if err != nil {
		t.Fatal(err)
	}
	said = new(strings.Builder)
	d = &Drill{
		Node:  newNode(),
		Fault: failoverFault,
		Plan:  plan,
		Probe: w,
		Guard: func(*os.File) (*supervisor.Detached, error) {
			released := make(chan struct{})
			output, write := io.Pipe()
			go func() {
				err := newNode().Guard(released, write)
				_ = write.CloseWithError(err)
			}()
			release := sync.OnceFunc(func() { close(released) })
			return &supervisor.Detached{Hold: closer(release), Output: output}, nil
		},
		Keep: func(report.Report) error { return nil },
		Say:  func(format string, args ...any) { fmt.Fprintf(said, format+"\n", args...) },
	}
	return d, said
}

type closer func()

func (c closer) Close() error {
	c()
	return nil
}

func TestDisturbedDrillDoesNotPass(t *testing.T) {
	tests := []struct {
		name   string
		meddle func(*rehearsed)
		probe  watcher
		full   bool // the disk is full at the end
		want   report.Result
		reason string
	}{
		{name: "nothing", want: report.Passed, reason: "All 100 requests were answered."},
		{
			name:   "a tracker of this node fails",
			want:   report.NotMeasured,
			reason: "the tracker uplink of edge went down",
			meddle: func(r *rehearsed) {
				r.status.Routers[0].Trackers = []api.TrackerStatus{{Name: "uplink", State: "down"}}
			},
		},
		{
			name:   "a tracker of the other node fails",
			want:   report.NotMeasured,
			reason: "the tracker uplink went down on lvs2",
			meddle: func(r *rehearsed) {
				r.others = []api.OtherEvents{{
					Node: "lvs2",
					Events: []journal.Event{
						{At: time.Now(), Kind: journal.KindHealth, Subject: "192.0.2.11:80 tcp", From: "up", To: "down"},
						{At: time.Now(), Kind: journal.KindHealth, Subject: "track uplink #1234", From: "up", To: "down"},
					},
				}}
			},
		},
		{
			name:   "the other node is cut off for a while",
			want:   report.NotMeasured,
			reason: "the link of edge went down on lvs2",
			meddle: func(r *rehearsed) {
				r.others = []api.OtherEvents{{
					Node: "lvs2",
					Events: []journal.Event{
						{
							At:      time.Now(),
							Kind:    journal.KindTransition,
							Subject: "edge",
							From:    "master",
							To:      "init",
							Reason:  "link down",
						},
					},
				}}
			},
		},
		{
			name:   "the other node dies",
			want:   report.NotMeasured,
			reason: "lvs2 fell silent",
			meddle: func(r *rehearsed) { r.status.Directors[0].Silent = true },
		},
		{name: "the disk gets full", want: report.NotMeasured, reason: "The report could not be saved", full: true},
		{
			name:   "the probe goes away",
			want:   report.NotMeasured,
			reason: "nothing was heard",
			probe:  watcher{gone: errors.New("nothing was heard")},
		},
		{
			name:   "the probe loses its own network",
			want:   report.NotMeasured,
			reason: "its interface eth0 was down",
			probe: watcher{spoil: func(c *report.Clients) {
				c.Blind = []report.Blind{
					{From: time.Now().Add(-time.Second), For: 900, Why: "its interface eth0 was down"},
				}
				c.Streams[0].Unmeasured = 90
			}},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			r := &rehearsed{meddle: test.meddle}
			d, _ := rehearsal(t, r, &test.probe)
			if test.full {
				d.Keep = func(kept report.Report) error {
					if kept.To.IsZero() { // the preliminary report
						return nil
					}
					return errors.New("no space left on device")
				}
			}
			got, err := d.Run(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			hasReason := strings.Contains(strings.ToLower(got.Reason), strings.ToLower(test.reason))
			if got.Result != test.want || !hasReason {
				t.Errorf("it is %s: %s; want %s: %s", got.Result, got.Reason, test.want, test.reason)
			}
			if r.status.Routers[0].State != vrrpstate.Master {
				t.Errorf("the role is not back: %+v", r.status.Routers[0])
			}
			if u, err := history.Underway(d.RunDir); u != nil || err != nil {
				t.Errorf("something is left to be taken back: %+v, %v", u, err)
			}
			want := []string{"began", "taken back", string(test.want)}
			if !slices.Equal(r.notes, want) {
				t.Errorf("the journal has %q, want %q", r.notes, want)
			}
		})
	}
}

func TestDrillAdmitsARefusedFailback(t *testing.T) {
	r := &rehearsed{refusal: "lvs1 cannot take over: uplink is down"}
	r.meddle = func(r *rehearsed) {
		r.status.Routers[0].Trackers = []api.TrackerStatus{{Name: "uplink", State: "down"}}
	}
	d, said := rehearsal(t, r, &watcher{})
	d.Timers.Return = -hearingTimeout // don't wait for a recovery that can't happen
	got, err := d.Run(t.Context())
	testenv.Must(t, err)
	advice := r.refusal + "; once that's fixed, run haldir failback"
	if !strings.Contains(said.String(), advice) || strings.Contains(said.String(), report.TakenBack) {
		t.Errorf("the drill said %q", said)
	}
	if !slices.ContainsFunc(got.Timeline, func(m report.Moment) bool { return strings.Contains(m.Text, advice) }) {
		t.Errorf("the timeline lacks the refusal: %+v", got.Timeline)
	}
	if want := []string{"began", "not taken back", string(report.NotMeasured)}; !slices.Equal(r.notes, want) {
		t.Errorf("the journal has %q, want %q", r.notes, want)
	}
	if u, err := history.Underway(d.RunDir); u != nil || err != nil {
		t.Errorf("the drill is still underway: %+v, %v", u, err)
	}
}

func TestRefusedDrillDoesNothing(t *testing.T) {
	full := errors.New("no space left on device")
	tests := []struct {
		name    string
		prepare func(t *testing.T, d *Drill)
		want    error
	}{
		{
			name: "another one is under way",
			want: ErrBusy,
			prepare: func(t *testing.T, d *Drill) {
				lock, err := supervisor.LockAs(d.RunDir, history.LockName)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = lock.Close() })
			},
		},
		{
			name: "the disk is full",
			want: full,
			prepare: func(_ *testing.T, d *Drill) {
				d.Keep = func(report.Report) error { return full }
			},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			r := &rehearsed{meddle: func(*rehearsed) { t.Error("it handed over") }}
			d, _ := rehearsal(t, r, &watcher{})
			test.prepare(t, d)
			if _, err := d.Run(t.Context()); !errors.Is(err, test.want) {
				t.Errorf("it ends with %v, want %v", err, test.want)
			}
			if len(r.notes) > 0 {
				t.Errorf("the journal has %q of it", r.notes)
			}
		})
	}
}

func TestDrillThatCannotStartStopsListening(t *testing.T) {
	testenv.Root(t)
	listening := func() bool {
		var stacks strings.Builder
		_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1)
		return strings.Contains(stacks.String(), "wire.listen+")
	}
	r := &rehearsed{}
	noGuard := errors.New("cannot start a process")
	d, _ := rehearsal(t, r, &watcher{})
	r.status.Routers[0].Interface = "lo"
	d.Guard = func(*os.File) (*supervisor.Detached, error) {
		testenv.Await(t, "the drill to listen", listening)
		return nil, noGuard
	}
	if _, err := d.Run(t.Context()); !errors.Is(err, noGuard) {
		t.Errorf("it ends with %v, want %v", err, noGuard)
	}
	if listening() {
		t.Error("the drill still listens")
	}
}

func TestProbeOutlastsAFaultThatCostsNothing(t *testing.T) {
	d, _ := rehearsal(t, &rehearsed{}, &watcher{})
	r, err := d.Run(t.Context())
	testenv.Must(t, err)
	if afterwards := r.Clients.Streams[0].To.Sub(r.Fault.Restored); afterwards < steadyPeriod {
		t.Errorf("the probe ends %v after the fault, want at least %v", afterwards, steadyPeriod)
	}
}

// The other director dies, and the probe runs on it.
func TestDrillReportsSilentProbe(t *testing.T) {
	r := &rehearsed{meddle: func(r *rehearsed) { r.status.Directors[0].Silent = true }}
	d, said := rehearsal(t, r, &watcher{})
	d.Probe = silentProbe{&watcher{gone: errors.New("nothing was heard")}}
	d.Plan.Lasts = api.MillisecondsOf(time.Hour)
	if _, err := d.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"so the fault ends now", "The probe has been silent"} {
		if !strings.Contains(said.String(), want) {
			t.Errorf("the drill prints\n%s\nwant %q", said, want)
		}
	}
}

// The other director becomes master but does not answer.
func TestDrillEndsFaultIfClientsGetNoAnswer(t *testing.T) {
	d, said := rehearsal(t, &rehearsed{}, &watcher{})
	d.Plan.Lasts = api.MillisecondsOf(time.Hour)
	if _, err := d.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	want := "No request has succeeded for 3s, so the fault ends now."
	if !strings.Contains(said.String(), want) {
		t.Errorf("the drill prints\n%s\nwant %q", said, want)
	}
}

// silentProbe is a probe that is silent from the start of the drill.
type silentProbe struct{ *watcher }

func (s silentProbe) Progress() probe.Progress {
	p := s.watcher.Progress()
	if time.Since(s.from) > pollInterval {
		p.Silent = time.Minute
		p.Calm = 0
	}
	return p
}
