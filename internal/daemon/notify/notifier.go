package notify

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/haldir-lb/haldir/internal/util/script"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// The first and the longest pause between attempts to deliver a state.
	firstPause = time.Second
	maxPause   = time.Minute
	// killTimeout is how long Close waits for killed programs to end.
	killTimeout = time.Second
	// maxServiceHooks is how many hooks of services run at the same time. There may be thousands of real servers. Hooks
	// of virtual routers do not wait for the hooks of services.
	maxServiceHooks = 16
)

// Options is what a Notifier needs.
type Options struct {
	// Path is the file with the delivered states. With it, a director process that starts after a
	// crash neither repeats nor loses notifications.
	Path string
	// Run runs a program: script.RunSafe, except in tests.
	Run func(context.Context, script.Command) (script.Result, error)
	// Post sends JSON to a URL: Post of this package, except in tests.
	Post func(ctx context.Context, url string, body []byte) error
	// Done is called when an event was delivered, and when the first attempt has failed. It must not
	// block, and may be nil.
	Done func(Event, Report)
	Log  *slog.Logger
}

// Notifier runs hooks. It is safe for concurrent use.
type Notifier struct {
	Options
	// Lost is the reason why the file of delivered states could not be read, or nil.
	Lost   error
	base   context.Context // the parent context of all hooks; Close cancels it
	cancel context.CancelFunc
	work   sync.WaitGroup

	mu     sync.Mutex
	closed bool               // guarded by mu
	hooks  map[Subject]Hooks  // guarded by mu
	queues map[Subject]*queue // guarded by mu, with their fields
	// delivered maps each Subject.String to the state that was delivered last. That state is empty while the subject's
	// hooks run, because a crash would leave the result unknown. Guarded by mu.
	delivered map[string]State
	// mustRun lists the hooks that must run even though the state was delivered. Guarded by mu.
	mustRun map[Subject][]Hook
	changes uint64 // how many times delivered has changed; guarded by mu
	// running counts the running programs without a timeout. Guarded by mu.
	running map[Subject]int

	saving sync.Mutex // held while delivered is written to the disk
	saved  uint64     // the number of changes on disk; guarded by saving

	serviceHooks *semaphore.Weighted // counts the running hooks of services
}

// queue holds the latest undelivered event of a subject.
type queue struct {
	pending *task         // nil if no event waits
	busy    bool          // a goroutine serves it
	wake    chan struct{} // ends the pause before a retry; it has capacity 1
	report  *Report       // the result of the last delivery, or nil
	last    *task         // the task that report is about
}

func (q *queue) dropReport() {
	q.report = nil
	q.last = nil
}

// task is an event with the state of its delivery.
type task struct {
	Event
	hooks []Hook
	ready func(context.Context) // blocks until the hooks may run; may be nil
	done  map[string]bool       // programs and URLs that need no further attempt
	tried bool                  // the first attempt is over
}

// New returns a Notifier without hooks. It reads which states were delivered before.
func New(o Options) *Notifier {
	n := &Notifier{
		Options:      o,
		mustRun:      make(map[Subject][]Hook),
		running:      make(map[Subject]int),
		serviceHooks: semaphore.NewWeighted(maxServiceHooks),
		queues:       make(map[Subject]*queue),
		delivered:    make(map[string]State),
	}
	n.base, n.cancel = context.WithCancel(context.Background())
	n.Lost = statefile.Load(o.Path, &n.delivered)
	if n.delivered == nil {
		n.delivered = make(map[string]State)
	}
	return n
}

// Set replaces the hooks. The next call of Enqueue runs a new hook even if the state was already delivered to the other
// hooks. In the first call of Set no hook counts as new, because the hooks of an earlier process are unknown.
// Set also forgets the alarms that were abandoned.
func (n *Notifier) Set(hooks map[Subject]Hooks) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for s, next := range hooks {
		state := n.delivered[s.String()]
		if n.hooks == nil || state == "" {
			continue
		}
		previous := n.hooks[s][state]
		for _, h := range next[state] {
			if !slices.ContainsFunc(previous, h.same) {
				n.mustRun[s] = append(n.mustRun[s], h)
			}
		}
	}
	n.hooks = maps.Clone(hooks)
	for s, q := range n.queues {
		if s.IsAlarm() && q.report != nil && q.report.Abandoned() {
			q.dropReport()
		}
		aboutRemovedHook := q.last != nil && len(n.configured(q.last)) < len(q.last.hooks)
		if aboutRemovedHook {
			q.dropReport()
			syncx.Wake(q.wake)
		}
	}
}

// configured returns the hooks of an event that are still configured.
func (n *Notifier) configured(t *task) []Hook {
	current := n.hooks[t.Subject][t.State]
	return slicesx.Filter(t.hooks, func(h Hook) bool {
		return slices.ContainsFunc(current, h.same)
	})
}

// Enqueue queues an event. It replaces a waiting event of the same subject. The function ready, if not nil, is called
// before the hooks run, and may block until its context ends. If the event's state is the one that was delivered last,
// it is not delivered again unless Event.Again is set.
func (n *Notifier) Enqueue(e Event, ready func(context.Context)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	hooks, wanted := n.hooks[e.Subject]
	if !wanted || n.closed {
		return
	}
	if e.Again {
		n.mustRun[e.Subject] = hooks[e.State]
	}
	q := n.queues[e.Subject]
	if q == nil {
		q = &queue{wake: make(chan struct{}, 1)}
		n.queues[e.Subject] = q
	}
	hasNews := e.Again && e.Subject.Topic == Verdict
	if p := q.pending; p != nil && p.State == e.State && !hasNews {
		e = p.Event // keep the reason of the change
	}
	q.pending = &task{Event: e, hooks: hooks[e.State], ready: ready, done: make(map[string]bool)}
	syncx.Wake(q.wake)
	if !q.busy {
		q.busy = true
		n.work.Go(func() { n.serve(e.Subject, q) })
	}
}

// Reports returns the last report of each subject.
func (n *Notifier) Reports() map[Subject]Report {
	n.mu.Lock()
	defer n.mu.Unlock()
	out := make(map[Subject]Report)
	for s, q := range n.queues {
		if q.report != nil {
			r := *q.report
			r.Running = r.Running || n.running[s] > 0
			out[s] = r
		}
	}
	return out
}

// countRunning adds to the number of running programs without a timeout.
func (n *Notifier) countRunning(s Subject, change int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.running[s] += change
}

// lastDelivered returns the state that was delivered last, or "" if that is unknown.
func (n *Notifier) lastDelivered(s Subject) State {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.delivered[s.String()]
}

// Begun reports whether this process or its predecessor has ever tried to deliver an event of a subject.
func (n *Notifier) Begun(s Subject) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	_, tried := n.delivered[s.String()]
	return tried || n.queues[s] != nil
}

// Close waits until all events are delivered or ctx ends. Then it kills the programs that still run.
// Later events are ignored.
func (n *Notifier) Close(ctx context.Context) {
	n.mu.Lock()
	n.closed = true
	n.mu.Unlock()
	done := make(chan struct{})
	go func() {
		n.work.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-ctx.Done():
		n.Log.Warn("no time left to deliver all notifications")
	}
	n.cancel()
	select {
	case <-done:
	case <-time.After(killTimeout): // a process that is blocked in the kernel does not die
	}
}

// serve delivers the events of one subject until none is waiting.
func (n *Notifier) serve(s Subject, q *queue) {
	pause := firstPause
	var retry *task
	for {
		t := n.next(s, q, retry)
		if t == nil {
			return
		}
		if t != retry {
			pause = firstPause
			if t.ready != nil {
				t.ready(n.base)
			}
		}
		retry = nil
		if len(t.hooks) == 0 {
			n.recordDelivered(s, t.State)
			continue
		}

		n.recordDelivered(s, "") // unknown until the hooks have run
		report := Report{State: t.State, To: t.recipients(), At: time.Now(), Running: true}
		n.setReport(q, t, report)
		err := n.runHooks(t)
		report.Running = false
		report.Took = time.Since(report.At)
		if err != nil {
			report.Problem = err.Error()
			n.Log.Warn("notification failed", "subject", s.String(), "state", string(t.State), "error", err)
		}
		if n.base.Err() != nil {
			n.setReport(q, t, report)
			continue // interrupted: the next process repeats it
		}

		isNews := t.complete() || !t.tried
		if n.Done != nil && isNews {
			n.Done(t.Event, report)
		}
		t.tried = true
		if t.complete() {
			n.recordDelivered(s, t.State)
			n.setReport(q, t, report)
			continue
		}

		report.RetryAt = time.Now().Add(pause)
		n.setReport(q, t, report)
		retry = t
		n.awaitRetry(q, pause)
		pause = min(2*pause, maxPause)
	}
}

// next returns the waiting event. If there is none, it returns the argument retry, which is the event whose delivery
// failed. If neither exists, it returns nil, and the caller must stop serving the queue. Hooks that were removed from
// the configuration are not retried.
func (n *Notifier) next(s Subject, q *queue, retry *task) *task {
	n.mu.Lock()
	defer n.mu.Unlock()
	if retry != nil {
		retry.hooks = n.configured(retry)
		if len(retry.hooks) == 0 {
			q.dropReport()
		}
	}
	for {
		t := retry
		if q.pending != nil {
			t = q.pending
			q.pending = nil
			sameState := retry != nil && retry.State == t.State
			if sameState && len(n.mustRun[s]) == 0 {
				t.done = retry.done // do not repeat its finished hooks
			}
		}
		retry = nil
		if t == nil || n.base.Err() != nil {
			q.busy = false
			return nil
		}

		select {
		case <-q.wake: // discard the wake-up for this event
		default:
		}
		mustRun := n.mustRun[s]
		delete(n.mustRun, s)
		if n.delivered[s.String()] != t.State {
			return t
		}
		if len(mustRun) > 0 {
			t.hooks = mustRun
			t.done = make(map[string]bool)
			return t
		}
	}
}

// awaitRetry waits before the next attempt, or until a new event arrives.
func (n *Notifier) awaitRetry(q *queue, pause time.Duration) {
	select {
	case <-time.After(pause):
	case <-q.wake:
	case <-n.base.Done():
	}
}

func (n *Notifier) setReport(q *queue, t *task, r Report) {
	n.mu.Lock()
	defer n.mu.Unlock()
	q.report = &r
	q.last = t
}

// recordDelivered saves the last delivered state of a subject.
func (n *Notifier) recordDelivered(s Subject, state State) {
	n.mu.Lock()
	n.delivered[s.String()] = state
	n.changes++
	thisChange := n.changes
	n.mu.Unlock()

	n.saving.Lock()
	defer n.saving.Unlock()
	if n.saved >= thisChange {
		return // saved together with a later change
	}

	n.mu.Lock()
	all := maps.Clone(n.delivered)
	n.saved = n.changes
	n.mu.Unlock()
	if err := statefile.Save(n.Path, all); err != nil {
		n.Log.Warn("cannot save the delivered notifications", "error", err)
	}
}

// runHooks runs the unfinished hooks of an event. A program that ran is not repeated for the same
// event, even if it failed. A program that could not be started and a URL that could not be reached
// are tried again.
func (n *Notifier) runHooks(t *task) error {
	if t.Subject.Service {
		if err := n.serviceHooks.Acquire(n.base, 1); err != nil {
			return err
		}
		defer n.serviceHooks.Release(1)
	}
	var errs []error
	for _, h := range t.hooks {
		if key := h.program(); t.needsAttempt(key) {
			err := n.runProgram(t.Event, h)
			started := !errors.Is(err, script.ErrNotStarted)
			t.done[key] = started
			errs = append(errs, err)
		}
	}
	for _, h := range t.hooks {
		if t.needsAttempt(h.URL) {
			err := n.post(t.Event, h)
			t.done[h.URL] = err == nil
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// complete reports whether all hooks have finished.
func (t *task) complete() bool {
	for _, h := range t.hooks {
		if t.needsAttempt(h.program()) || t.needsAttempt(h.URL) {
			return false
		}
	}
	return true
}

// needsAttempt reports whether a program or URL has yet to get the event. The key is empty if the hook has none.
func (t *task) needsAttempt(key string) bool {
	return key != "" && !t.done[key]
}

// recipients returns the names of the hooks for Report.To.
func (t *task) recipients() (all []string) {
	for _, h := range t.hooks {
		if len(h.Command) > 0 {
			all = append(all, h.Command[0])
		}
		if h.URL != "" {
			all = append(all, host(h.URL))
		}
	}
	return all
}

// same reports whether two hooks run the same program as the same user, and notify the same URL.
func (h Hook) same(other Hook) bool {
	return h.program() == other.program() && h.URL == other.URL && h.User == other.User
}

// program returns a key for the command of a hook, or "".
func (h Hook) program() string { return strings.Join(h.Command, "\x00") }
