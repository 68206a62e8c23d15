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

	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// The delay before retrying a failed delivery starts at firstPause and doubles up to maxPause.
	firstPause = time.Second
	maxPause   = time.Minute
	// killTimeout is how long Close waits for the programs that it has killed to exit.
	killTimeout = time.Second
	// maxServiceHooks limits how many hooks for services and real servers run at the same time, since there may be
	// thousands of real servers. Other hooks, such as those of virtual routers, never wait for these.
	maxServiceHooks = 16
)

// Options configures a Notifier.
type Options struct {
	// Path is the state file that records each subject's last delivered state. With it, a director process that starts
	// after a crash neither repeats nor loses notifications.
	Path string
	// Run runs a hook's program. Outside tests, it's script.RunSafe.
	Run func(context.Context, script.Command) (script.Result, error)
	// Post sends JSON to a hook's URL. Outside tests, it's this package's Post.
	Post func(ctx context.Context, url string, body []byte) error
	// Done is called when an event's delivery is finished, and also if its first attempt fails. It must not block, and
	// may be nil.
	Done func(Event, Report)
	Log  *slog.Logger
}

// Notifier runs hooks in the background, one event at a time for each subject, and retries failed deliveries. It's safe
// for concurrent use.
type Notifier struct {
	Options
	// Lost is the error from reading the state file at Options.Path, or nil. If it's set, hooks may run again for
	// states that were already delivered.
	Lost   error
	base   context.Context // the parent context of all hooks; Close cancels it
	cancel context.CancelFunc
	work   sync.WaitGroup

	mu     sync.Mutex
	closed bool               // guarded by mu
	hooks  map[Subject]Hooks  // guarded by mu
	queues map[Subject]*queue // guarded by mu, as are each queue's fields
	// delivered holds each subject's last delivered state, by Subject.String. The state is empty while the subject's
	// hooks are running, because after a crash we couldn't tell whether they had finished. Guarded by mu.
	delivered map[string]State
	// mustRun lists the hooks that must run for a subject's next event even if its state was already delivered: new
	// hooks, and those that Event.Again repeats. Guarded by mu.
	mustRun map[Subject][]Hook
	changes uint64 // how many times delivered has changed; guarded by mu
	// running counts, for each subject, the running programs that have no timeout. Guarded by mu.
	running map[Subject]int
	// roleScripts holds, for the latest program that each subject ran as master or backup, when it ended, or when
	// RoleScriptsRanUntil stops counting it if it's still running. Guarded by mu.
	roleScripts map[Subject]*time.Time

	saving sync.Mutex // held while delivered is being written to disk
	saved  uint64     // the value of changes at the last save; guarded by saving

	serviceHooks *semaphore.Weighted // enforces maxServiceHooks
}

// queue holds a subject's newest undelivered event, and the result of its last delivery.
type queue struct {
	pending *task         // nil if no event is waiting
	busy    bool          // a goroutine is running serve for this queue
	wake    chan struct{} // cuts short the delay before a retry; has capacity 1
	report  *Report       // the result of the last delivery, or nil
	last    *task         // the task that report is about
}

func (q *queue) dropReport() {
	q.report = nil
	q.last = nil
}

// task is an event together with its hooks and the progress of its delivery.
type task struct {
	Event
	hooks []Hook
	ready func(context.Context) // blocks until the hooks may run; may be nil
	done  map[string]bool       // true for each program (see Hook.program) and URL that needs no retry
	tried bool                  // the first attempt is over
}

// New returns a Notifier that has no hooks until you call Set. It loads the previously delivered states from o.Path,
// and sets Lost if that fails.
func New(o Options) *Notifier {
	n := &Notifier{
		Options:      o,
		mustRun:      make(map[Subject][]Hook),
		running:      make(map[Subject]int),
		roleScripts:  make(map[Subject]*time.Time),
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

// Set replaces all hooks. A newly added hook runs on its subject's next event, even if the other hooks have already
// been told that state. No hook counts as new in the first call, because we don't know which hooks the previous process
// had. Set also clears the reports about hooks that were removed, and about failed alarms (see Subject.IsAlarm) that
// won't be retried.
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

// configured returns those of a task's hooks that are still in the config. The caller must hold n.mu.
func (n *Notifier) configured(t *task) []Hook {
	current := n.hooks[t.Subject][t.State]
	return slicesx.Filter(t.hooks, func(h Hook) bool {
		return slices.ContainsFunc(current, h.same)
	})
}

// Enqueue queues an event for its subject's hooks, replacing any event that's still waiting, and returns immediately.
// If the event's state is the one that was last delivered, the hooks don't run again unless they're new or Event.Again
// is set. If ready isn't nil, it's called before the hooks run, and may block until its context ends.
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
		e = p.Event // the waiting event has the original reason for this state
	}
	q.pending = &task{Event: e, hooks: hooks[e.State], ready: ready, done: make(map[string]bool)}
	syncx.Wake(q.wake)
	if !q.busy {
		q.busy = true
		n.work.Go(func() { n.serve(e.Subject, q) })
	}
}

// Reports returns the result of each subject's latest delivery attempt.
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

// countRunning adds change to the number of a subject's running programs that have no timeout.
func (n *Notifier) countRunning(s Subject, change int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.running[s] += change
}

// lastDelivered returns the state that was last delivered to a subject's hooks, or "" if that's unknown.
func (n *Notifier) lastDelivered(s Subject) State {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.delivered[s.String()]
}

// Begun reports whether this director process or its predecessor has ever tried to deliver an event for a subject.
func (n *Notifier) Begun(s Subject) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	_, tried := n.delivered[s.String()]
	return tried || n.queues[s] != nil
}

// Close waits until all events are delivered or ctx ends, and then kills the programs that are still running. Events
// that are enqueued after Close is called are ignored.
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
	case <-time.After(killTimeout): // a process that's blocked in the kernel can't be killed
	}
}

// serve delivers a subject's events one at a time, retrying with a growing delay, and returns when there's nothing left
// to deliver. It runs on its own goroutine.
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
			continue // Close interrupted the hooks, so leave the event for the next director to repeat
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

// next returns the task that serve should deliver next: the waiting event if there is one, or else retry, the task
// whose delivery just failed. It skips a state that was already delivered, unless some hooks must run anyway, and
// doesn't retry hooks that were removed from the config. If it returns nil, the queue is marked idle and the caller
// must stop serving it.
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
				t.done = retry.done // don't repeat the hooks that already got this state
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

// awaitRetry sleeps for pause before a retry. It returns early if the queue is woken, as by a new event, or if Close
// cancels the hooks.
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

// recordDelivered sets a subject's last delivered state, where "" means unknown, and writes the state file before it
// returns. Concurrent calls may share one write.
func (n *Notifier) recordDelivered(s Subject, state State) {
	n.mu.Lock()
	n.delivered[s.String()] = state
	n.changes++
	thisChange := n.changes
	n.mu.Unlock()

	n.saving.Lock()
	defer n.saving.Unlock()
	if n.saved >= thisChange {
		return // another call's write already included this change
	}

	n.mu.Lock()
	all := maps.Clone(n.delivered)
	n.saved = n.changes
	n.mu.Unlock()
	if err := statefile.Save(n.Path, all); err != nil {
		n.Log.Warn("cannot save the delivered notifications", "error", err)
	}
}

// runHooks runs a task's unfinished hooks, programs first and then URLs, and returns their errors. A program that has
// run is finished even if it failed. A program that couldn't be started and a URL whose request failed stay unfinished,
// so they're tried again.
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

// complete reports whether none of the task's programs and URLs needs another attempt.
func (t *task) complete() bool {
	for _, h := range t.hooks {
		if t.needsAttempt(h.program()) || t.needsAttempt(h.URL) {
			return false
		}
	}
	return true
}

// needsAttempt reports whether a program or URL has yet to receive the event. key is a Hook.URL or the result of
// Hook.program, and is empty if the hook doesn't have one.
func (t *task) needsAttempt(key string) bool {
	return key != "" && !t.done[key]
}

// recipients returns the paths of the task's programs and the hosts of its URLs, for Report.To.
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

// program returns the hook's command line as one string that can be compared or used as a map key. It returns "" if the
// hook has no program.
func (h Hook) program() string { return strings.Join(h.Command, "\x00") }
