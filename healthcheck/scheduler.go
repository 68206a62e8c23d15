package healthcheck

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/util/timeheap"
)

const (
	// refreshEvery is the least time between two reports of an unchanged verdict.
	refreshEvery = time.Second
	// abandonAfter is how long a check may continue after its timeout. Then it is abandoned and counts
	// as failed.
	abandonAfter = 250 * time.Millisecond
)

// scheduler holds the state of all targets and their schedule. It is pure: the time is an argument, and
// the Runner starts the checks.
type scheduler struct {
	base    time.Time // slots are counted from here
	random  *rand.Rand
	prepare func(Target) (Checker, error)
	entries map[string]*entry
	timers  timeheap.Queue[*entry]
	heavy   lane // checks with a goroutine each
	light   lane // checks that the connector makes
	isLight func(Target) bool
	local   map[string]bool                        // types whose checks only read this host
	review  func(time.Time, Target, Result) Result // see Runner.Review; may be nil
	// If digests is set, the scheduler collects unchanged verdicts in the list confirmed instead of returning them.
	digests   bool
	confirmed []*entry
}

// lane limits the number of running checks of one kind.
type lane struct {
	limit, running int
	waiting        []*entry // due, but the limit was reached; oldest first
}

// take returns the next entry whose check may start, or nil.
func (l *lane) take() *entry {
	for len(l.waiting) > 0 && l.running < l.limit {
		e := l.waiting[0]
		l.waiting[0] = nil
		l.waiting = l.waiting[1:]
		if e.state != gone {
			l.running++
			e.lane = l
			return e
		}
	}
	return nil
}

// entry is the state of one target.
type entry struct {
	timeheap.Slot // when the check is due or, if it is running, when it is abandoned
	target        Target
	check         Checker // nil if refused
	verdict       Verdict
	published     time.Time // when the verdict was last returned
	unsent        bool      // the verdict has changed since then, in more than the time of its check
	confirmed     bool      // in scheduler.confirmed
	run           uint64    // number of the running check, or of the last one
	state         entryState
	stuck         bool      // an abandoned check has not returned yet
	begun         time.Time // start of the running check, or of the last one
	troubled      time.Time // time of the last check that did not pass
	history       history
	unanswered    int    // consecutive failures without an answer, see excuse
	light         bool   // the connector can make the check
	lane          *lane  // of the running check, or of the last one
	socket        int    // of the running check in the light lane
	cancel        func() // ends the running check; nil if there is none
}

type entryState uint8

const (
	idle    entryState = iota + 1 // in timers
	queued                        // in waiting
	running                       // in timers
	gone                          // removed; may still be in waiting
	refused                       // invalid: never checked
)

func newScheduler(now time.Time, limit int, random *rand.Rand, prepare func(Target) (Checker, error)) *scheduler {
	return &scheduler{
		base: now, random: random, prepare: prepare, entries: map[string]*entry{}, heavy: lane{limit: limit},
		isLight: func(Target) bool { return false },
	}
}

// set replaces the set of targets. It returns the verdicts to publish: those of invalid targets.
func (b *scheduler) set(now time.Time, targets []Target, known map[string]Verdict) []Verdict {
	var out []Verdict
	wanted := make(map[string]bool, len(targets))
	for _, t := range targets {
		if wanted[t.ID] {
			continue
		}
		wanted[t.ID] = true
		e := b.entries[t.ID]
		if e != nil && e.target == t {
			continue
		}
		check, err := b.prepare(t)
		switch {
		case e == nil:
			e = b.add(now, t, check, err, known[t.ID], len(targets))
		case e.target.Type != t.Type, e.target.Address != t.Address, e.target.Real != t.Real,
			e.state == refused, err != nil:
			b.remove(e)
			e = b.add(now, t, check, err, Verdict{}, len(targets))
		default:
			e.check = check
			e.light = b.isLight(t) && !t.Leader
			b.retime(now, e, t)
		}
		if e.state == refused {
			e.published = now
			out = append(out, e.verdict)
		}
	}
	for id, e := range b.entries {
		if !wanted[id] {
			b.remove(e)
		}
	}
	return out
}

// add adds a new target; count is the total number of targets. If err is not nil, it explains why the target has no
// checker, and the target is refused.
func (b *scheduler) add(now time.Time, t Target, check Checker, err error, known Verdict, count int) *entry {
	e := &entry{target: t, check: check, light: b.isLight(t) && !t.Leader, state: idle}
	e.verdict = Verdict{ID: t.ID, Status: Unknown, Since: now}
	if known.Status.normal() != Unknown {
		e.verdict = known
		e.verdict.ID = t.ID
		e.verdict.Known = true
		e.verdict.Rising = max(0, known.Rising)
		e.verdict.Falling = max(0, known.Falling)
	}
	b.entries[t.ID] = e
	if err != nil {
		e.state = refused
		e.verdict.Reason = ReasonInvalid
		e.verdict.Detail = err.Error()
		return e
	}
	b.timers.Set(e, firstCheck(now, t, count))
	return e
}

// retime changes the timing, thresholds or options of an entry, and keeps its verdict.
func (b *scheduler) retime(now time.Time, e *entry, t Target) {
	before := e.interval(now)
	e.target = t
	if every := e.interval(now); e.state == idle && every != before {
		b.timers.Set(e, nextCheck(b.base, now, t.ID, every, b.random))
	}
}

// remove removes an entry and ends its check.
func (b *scheduler) remove(e *entry) {
	delete(b.entries, e.target.ID)
	b.timers.Remove(e)
	if e.state == running {
		e.lane.running--
	}
	e.state = gone
	e.end()
}

// end cancels the running check.
func (e *entry) end() {
	if e.cancel != nil {
		e.cancel()
		e.cancel = nil
	}
}

// advance handles everything that is due at now. It returns the entries whose checks have to be
// started, and the verdicts to publish.
func (b *scheduler) advance(now time.Time) (start []*entry, out []Verdict) {
	for len(b.timers) > 0 && !b.timers[0].Due.After(now) {
		e := b.timers[0].Item
		b.timers.Remove(e)
		switch {
		case e.state == running:
			e.end()
			e.lane.running--
			detail := ""
			if e.lane == &b.heavy {
				e.stuck = true
				detail = "the check did not return in time"
			}
			out = b.judge(out, now, e, b.late(e, detail), e.target.Timeout)
		case e.stuck:
			e.begun = now
			out = b.judge(out, now, e, b.late(e, "the previous check has not returned yet"), 0)
		default:
			e.state = queued
			if e.light {
				b.light.waiting = append(b.light.waiting, e)
			} else {
				b.heavy.waiting = append(b.heavy.waiting, e)
			}
		}
	}
	for e := b.light.take(); e != nil; e = b.light.take() {
		// These checks end at once when they are cancelled, so the timeout is exact.
		start = append(start, b.begin(now, e, e.target.Timeout))
	}
	for e := b.heavy.take(); e != nil; e = b.heavy.take() {
		start = append(start, b.begin(now, e, e.target.Timeout+abandonAfter))
	}
	return start, out
}

// late returns the result of a check that did not return in time. If the check only reads this host, the delay means
// that the host is busy, so the result is inconclusive.
func (b *scheduler) late(e *entry, detail string) Result {
	if b.local[e.target.Type] {
		return Result{Outcome: Inconclusive, Reason: ReasonCannot, Detail: detail}
	}
	return failure(ReasonTimeout, detail)
}

// begin records that the check of e starts at now. The check is abandoned if it takes longer than limit.
func (b *scheduler) begin(now time.Time, e *entry, limit time.Duration) *entry {
	e.run++
	e.state = running
	e.begun = now
	b.timers.Set(e, now.Add(limit))
	return e
}

// finish records the result of a check. It returns the verdict if it has to be published.
func (b *scheduler) finish(now time.Time, e *entry, run uint64, r Result, took time.Duration) []Verdict {
	switch {
	case e.state == gone || e.run != run:
		return nil
	case e.stuck:
		e.stuck = false // its failure was recorded when it was abandoned
		return nil
	}
	b.timers.Remove(e)
	e.cancel = nil
	e.lane.running--
	return b.judge(nil, now, e, r, took)
}

// judge records a result, schedules the next check, and appends the verdict to out if it has to be published.
func (b *scheduler) judge(out []Verdict, now time.Time, e *entry, r Result, took time.Duration) []Verdict {
	if r.Outcome == Fail && b.review != nil {
		r = b.review(now, e.target, r)
	}
	before := e.verdict
	v := e.verdictAfter(now, e.excuse(r), took)
	e.verdict = v
	if r.Outcome != Pass {
		e.troubled = now
	}
	e.history = e.history.add(now, v.Status, r, took)
	b.schedule(now, e)
	changed := v.Status != before.Status || v.Reason != before.Reason || v.Warning != before.Warning ||
		v.Share != before.Share || v.Known != before.Known
	urgent := e.published.IsZero() || changed
	e.unsent = e.unsent || v.Detail != before.Detail || v.Rising != before.Rising || v.Falling != before.Falling
	switch {
	case urgent, now.Sub(e.published) >= refreshEvery && (e.unsent || !b.digests):
		e.published, e.unsent = now, false
		out = append(out, v)
	case b.digests && !e.unsent && !e.confirmed:
		e.confirmed = true
		b.confirmed = append(b.confirmed, e)
	}
	return out
}

func (e *entry) verdictAfter(now time.Time, r Result, took time.Duration) Verdict {
	v := e.verdict
	v.Checked = now
	v.Reason = r.Reason
	v.Detail = r.Detail
	v.Duration = took
	switch r.Outcome {
	case Pass:
		v.Warning = r.Warning
		v.Share = r.Share
	case Fail:
		v.Warning = false
	default: // no effect on the status
		v.Warning = r.Outcome != Moot
		return v
	}
	current := Hysteresis{Status: v.Status, Rising: v.Rising, Falling: v.Falling}
	h := current.Next(r.Outcome == Pass, e.rise(now), e.target.Fall)
	if r.Decided {
		h = Hysteresis{}.Next(r.Outcome == Pass, 1, 1)
	}
	if h.Status != v.Status {
		v.Since = now
	}
	if v.Status == Up && h.Status != Up {
		v.Flaps = v.Flaps.Fell(now)
	}
	v.Status = h.Status
	v.Rising = h.Rising
	v.Falling = h.Falling
	v.Known = false
	return v
}

// digest returns the verdicts that were confirmed since the last digest.
func (b *scheduler) digest() Digest {
	d := Digest{IDs: make([]string, 0, len(b.confirmed))}
	for _, e := range b.confirmed {
		e.confirmed = false
		if e.state != gone && !e.unsent {
			d.add(e.verdict)
		}
	}
	clear(b.confirmed)
	b.confirmed = b.confirmed[:0]
	return d
}

// rise returns the number of successes after which the target is up again.
func (e *entry) rise(now time.Time) int {
	if !e.target.Damping {
		return e.target.Rise
	}
	return e.verdict.Flaps.Rise(now, e.target.Rise)
}

// schedule sets the time of the next check.
func (b *scheduler) schedule(now time.Time, e *entry) {
	e.state = idle
	every := e.interval(now)
	if !e.doubtful() {
		b.timers.Set(e, nextCheck(b.base, now, e.target.ID, every, b.random))
		return
	}
	// The interval counts from the start of the last check, so that the time to a new status does
	// not depend on the duration of the checks.
	next := e.begun.Add(every)
	if next.Before(now) {
		next = now
	}
	b.timers.Set(e, next)
}

// deadline returns when advance has to be called next.
func (b *scheduler) deadline() (time.Time, bool) {
	if len(b.timers) == 0 {
		return time.Time{}, false
	}
	return b.timers[0].Due, true
}

// verdicts returns all verdicts, sorted by ID.
func (b *scheduler) verdicts() []Verdict {
	out := make([]Verdict, 0, len(b.entries))
	for _, e := range b.entries {
		out = append(out, e.verdict)
	}
	slices.SortFunc(out, func(a, b Verdict) int { return strings.Compare(a.ID, b.ID) })
	return out
}
