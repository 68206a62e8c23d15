package healthcheck

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/alarm"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// concurrency limits how many checks run in their own goroutines at the same time. That also limits their
	// descriptors and stacks. A target that does not answer holds a place until its timeout.
	concurrency = 1024
	// connectBatch is the number of connections that are started before the results of earlier ones
	// are collected.
	connectBatch = 64
)

// Runner checks a set of targets, each at its own interval. The loop, one goroutine, owns all state
// and makes the plain connect checks. Each other check runs in its own goroutine.
type Runner struct {
	sink     func(Verdict)
	log      *slog.Logger
	warned   map[string]Reason                      // the last reason that was logged, by ID; owned by the loop
	checkers checkerCache                           // owned by the loop
	prepare  func(Target) (Checker, error)          // checkers.prepare, unless Extend wraps it or a test replaces it
	isLight  func(Target) bool                      // reports whether the connector can check a target
	local    map[string]bool                        // types whose checks only read this host
	connect  *connector                             // owned by the loop; nil until it is needed
	digests  func(Digest)                           // nil unless Digest was called
	review   func(time.Time, Target, Result) Result // nil unless Review was called
	newTimer func() alarm.Timer
	flushed  time.Time // when the last digest was sent; owned by the loop

	results chan report
	queries chan func(*scheduler)
	wake    chan struct{}

	mu      sync.Mutex
	pending *assignment // the arguments of the latest call of Set, until the loop takes them; guarded by mu
}

// assignment holds the arguments of one call of Set.
type assignment struct {
	targets []Target
	known   map[string]Verdict
}

// report is the result that the goroutine of a check sends to the loop.
type report struct {
	entry  *entry
	run    uint64 // the value of entry.run when the check started
	result Result
	took   time.Duration
}

// NewRunner returns a Runner without targets. It calls sink with the verdict of a target after its
// first check and after each change of its status. An unchanged verdict is reported at most once a second. The call
// comes from the Runner's loop, so sink must not block.
// A nil log means [slog.Default].
func NewRunner(sink func(Verdict), log *slog.Logger) *Runner {
	log = cmp.Or(log, slog.Default())
	checkers := checkerCache{}
	return &Runner{
		sink:     sink,
		log:      log,
		warned:   map[string]Reason{},
		checkers: checkers,
		prepare:  checkers.prepare,
		isLight:  connectorCanCheck,
		local:    map[string]bool{"file": true},
		newTimer: alarm.Runtime,
		results:  make(chan report, 64),
		queries:  make(chan func(*scheduler)),
		wake:     make(chan struct{}, 1),
	}
}

// Extend adds types of targets that this package does not have, each with the function that makes its
// Checker. Call it before Run.
func (r *Runner) Extend(types map[string]func(Options) (Checker, error)) {
	previous := r.prepare
	r.prepare = func(t Target) (Checker, error) {
		build := types[t.Type]
		if build == nil {
			return previous(t)
		}
		if err := t.validateCommon(); err != nil {
			return nil, err
		}
		return build(t.Options)
	}
}

// Local marks types that were added with Extend as local: their checks only read the state of this host. If such a
// check does not return in time, it is inconclusive instead of failed. Call it before Run.
func (r *Runner) Local(types ...string) {
	for _, name := range types {
		r.local[name] = true
	}
}

// Digest makes the Runner report unchanged verdicts in batches to fn, at most once a second, instead
// of one by one to the sink. Call it before Run. The Runner's loop calls fn, which must not block.
func (r *Runner) Digest(fn func(Digest)) { r.digests = fn }

// Review makes the Runner pass each failed result to fn, and record what fn returns instead. Use it when you know
// more than the check, such as that the cause is on this host. Call Review before Run. The Runner's loop calls fn,
// which must not block.
func (r *Runner) Review(fn func(now time.Time, t Target, failure Result) Result) { r.review = fn }

// UseKernelTimer makes the Runner wait with a timer of the kernel, which needs less CPU time than one of the Go
// runtime. It does not follow the fake time of package synctest. Call it before Run.
func (r *Runner) UseKernelTimer() { r.newTimer = alarm.Kernel }

// Set replaces the set of targets. It never blocks, and may be called at any time, even before Run:
//
//   - an equal target keeps its state and its schedule;
//   - a target with changed timing, thresholds or options keeps its state;
//   - a target with a changed type or address starts again as unknown.
//
// The map known holds verdicts from before a restart, by ID. A target that is new to this Runner starts with its known
// verdict, which is marked Known until the first result. An invalid target is not checked; its verdict states the
// reason.
func (r *Runner) Set(targets []Target, known map[string]Verdict) {
	next := &assignment{targets: slices.Clone(targets), known: maps.Clone(known)}
	r.mu.Lock()
	// If the loop has not taken the previous Set yet, keep its known verdicts.
	earlier := r.pending
	if earlier != nil && earlier.known != nil {
		maps.Copy(earlier.known, next.known)
		next.known = earlier.known
	}
	r.pending = next
	r.mu.Unlock()
	syncx.Wake(r.wake)
}

// Snapshot returns the verdicts of all targets of the last Set, sorted by ID. It blocks until the loop in Run answers
// or ctx ends.
func (r *Runner) Snapshot(ctx context.Context) (verdicts []Verdict, err error) {
	err = r.query(ctx, func(sched *scheduler) { verdicts = sched.verdicts() })
	return verdicts, err
}

// History returns the recent results of targets, by ID, the newest last. It blocks until the loop in Run answers or ctx
// ends.
func (r *Runner) History(ctx context.Context, ids []string) (records map[string][]Record, err error) {
	records = make(map[string][]Record, len(ids))
	err = r.query(ctx, func(sched *scheduler) {
		for _, id := range ids {
			if e := sched.entries[id]; e != nil {
				records[id] = slices.Clone([]Record(e.history))
			}
		}
	})
	return records, err
}

// query runs fn on the loop.
func (r *Runner) query(ctx context.Context, fn func(*scheduler)) error {
	done := make(chan struct{})
	run := func(sched *scheduler) {
		defer close(done)
		fn(sched)
	}
	select {
	case r.queries <- run:
		<-done
		return nil
	case <-ctx.Done():
		return fmt.Errorf("querying the health checks: %w", ctx.Err())
	}
}

// Run makes checks until ctx ends. Then it ends the running checks and returns nil. Call it only once.
func (r *Runner) Run(ctx context.Context) error {
	start := time.Now()
	source := rand.NewPCG(uint64(start.UnixNano()), 0) // so that a test in fake time gets the same jitter in each run
	sched := newScheduler(start, concurrency, rand.New(source), r.prepare)
	sched.isLight = r.isLight
	sched.light.limit = connectLimit()
	sched.digests = r.digests != nil
	sched.local = r.local
	sched.review = r.review

	defer func() { r.connect.close() }()
	stopped := make(chan struct{})
	defer close(stopped)
	timer := r.newTimer()
	defer timer.Stop()

	for {
		// Handle results before timeouts. If this loop is late, a server may have answered in time.
		r.collectConnects(sched)
		toStart, verdicts := sched.advance(time.Now())
		r.publish(verdicts)
		for i, e := range toStart {
			r.start(ctx, sched, e, stopped)
			lastOfBatch := i%connectBatch == connectBatch-1
			if lastOfBatch {
				r.collectConnects(sched)
			}
		}
		r.collectConnects(sched)
		r.connect.wake()

		next, scheduled := r.flushDigest(sched, time.Now())
		if scheduled {
			timer.Set(next)
		}
		select {
		case <-ctx.Done():
			r.drain(sched)
			return nil
		case <-r.wake:
			r.applySet(sched)
		case rep := <-r.results:
			verdicts := sched.finish(time.Now(), rep.entry, rep.run, rep.result, rep.took)
			r.publish(verdicts)
			r.follow(ctx, rep.entry, rep.result.Watch)
		case fn := <-r.queries:
			r.applySet(sched) // the result must include the last Set
			fn(sched)
		case <-r.connect.ready():
			r.connect.woken()
		case <-timer.C():
		}
	}
}

// flushDigest sends a digest if one is due. It returns when the loop has something to do next, and false if nothing
// is scheduled.
func (r *Runner) flushDigest(sched *scheduler, now time.Time) (time.Time, bool) {
	next, scheduled := sched.deadline()
	if len(sched.confirmed) == 0 {
		return next, scheduled
	}
	due := r.flushed.Add(refreshEvery)
	if due.After(now) {
		if !scheduled || due.Before(next) {
			next = due
		}
		return next, true
	}
	r.flushed = now
	r.digests(sched.digest())
	return next, scheduled
}

// applySet passes the targets of the last Set to the scheduler, and publishes the verdicts of invalid ones.
func (r *Runner) applySet(sched *scheduler) {
	r.mu.Lock()
	next := r.pending
	r.pending = nil
	r.mu.Unlock()
	if next == nil {
		return
	}

	verdicts := sched.set(time.Now(), next.targets, next.known)
	r.checkers.removeUnused(next.targets)
	maps.DeleteFunc(r.warned, func(id string, _ Reason) bool {
		return sched.entries[id] == nil
	})
	r.publish(verdicts)
}

func (r *Runner) publish(verdicts []Verdict) {
	for _, v := range verdicts {
		r.warn(v)
		r.sink(v)
	}
}

// warn logs verdicts that need attention, once for each target and reason.
func (r *Runner) warn(v Verdict) {
	switch {
	case !v.Warning:
		delete(r.warned, v.ID)
	case r.warned[v.ID] != v.Reason:
		r.warned[v.ID] = v.Reason
		r.log.Warn("health check", "target", v.ID, "reason", string(v.Reason), "detail", v.Detail)
	}
}

// start starts the check of e, in the connector or in its own goroutine.
func (r *Runner) start(ctx context.Context, sched *scheduler, e *entry, stopped <-chan struct{}) {
	if e.lane == &sched.light {
		r.startLight(sched, e)
		return
	}
	check := e.check
	target := e.target
	run := e.run
	ctx, cancel := context.WithTimeout(ctx, target.Timeout)
	e.cancel = cancel
	go func() {
		defer cancel()
		begun := time.Now()
		result := r.runCheck(ctx, begun, check, target)
		rep := report{entry: e, run: run, result: result, took: time.Since(begun)}
		select {
		case r.results <- rep:
		case <-stopped:
		}
	}()
}

// startLight starts the check of e in the connector.
func (r *Runner) startLight(sched *scheduler, e *entry) {
	if err := r.beginConnect(e); err != nil {
		verdicts := sched.finish(time.Now(), e, e.run, connectResult(err), 0)
		r.publish(verdicts)
		return
	}
	e.cancel = func() { r.connect.end(e) }
}

// beginConnect starts the connection of e. It creates the connector if there is none yet.
func (r *Runner) beginConnect(e *entry) error {
	if r.connect == nil {
		c, err := newConnector()
		if err != nil {
			return err
		}
		r.connect = c
	}
	return r.connect.begin(time.Now(), e)
}

// collectConnects records the results of the connector's checks that have ended.
func (r *Runner) collectConnects(sched *scheduler) {
	r.connect.each(func(e *entry, begun time.Time, result Result) {
		now := time.Now()
		verdicts := sched.finish(now, e, e.run, result, now.Sub(begun))
		r.publish(verdicts)
	})
}

// runCheck makes one check. It recovers from a panic, so that other checks continue.
func (r *Runner) runCheck(ctx context.Context, now time.Time, check Checker, t Target) (result Result) {
	defer func() {
		if p := recover(); p != nil {
			r.log.Error("checker panicked", "target", t.ID, "type", t.Type, "panic", p, "stack", string(debug.Stack()))
			result = Result{Outcome: Inconclusive, Reason: ReasonPanic, Detail: fmt.Sprint(p)}
		}
	}()
	if t.Leader {
		return checkLeader(ctx, now, check, t)
	}
	return check(ctx, now, t)
}

// drain waits for the running checks, whose contexts have ended. It does not wait long for one that
// ignores its context.
func (r *Runner) drain(sched *scheduler) {
	limit := time.After(abandonAfter)
	for sched.heavy.running > 0 {
		select {
		case rep := <-r.results:
			sched.finish(time.Now(), rep.entry, rep.run, rep.result, rep.took)
		case <-limit:
			r.log.Warn("some checks did not end in time", "count", sched.heavy.running)
			return
		}
	}
}

// follow makes watch the one that e waits for. It may be nil.
func (r *Runner) follow(ctx context.Context, e *entry, watch Watch) {
	w := &e.watching
	if w.watch == watch {
		return
	}
	w.stop()
	if watch == nil || e.state == gone {
		return
	}
	ctx, w.cancel = context.WithCancel(ctx)
	w.watch = watch
	go func() {
		if watch.Wait(ctx) == nil { // otherwise the regular checks have to do
			_ = r.query(ctx, func(s *scheduler) { s.hurry(time.Now(), e, watch) })
		}
	}()
}
