package healthcheck

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// event is a Watch that ends with what it receives.
type event struct {
	happens chan error
	waiting atomic.Int32
}

func (e *event) Wait(ctx context.Context) error {
	e.waiting.Add(1)
	defer e.waiting.Add(-1)
	select {
	case err := <-e.happens:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// watched runs one target, whose checks pass with a Watch until it's broken.
type watched struct {
	*harness
	event  *event
	checks atomic.Int32
	broken atomic.Bool
}

func startWatched(t *testing.T) *watched {
	w := &watched{event: &event{happens: make(chan error)}}
	w.harness = startRunner(t, func(context.Context, time.Time, Target) Result {
		w.checks.Add(1)
		if w.broken.Load() {
			return Result{Outcome: Fail}
		}
		return Result{Outcome: Pass, Watch: w.event}
	})
	w.Set([]Target{target("a")}, nil)
	synctest.Sleep(time.Minute)
	w.checks.Store(0)
	return w
}

func TestPolledTargetIgnoresEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startWatched(t)
		defer w.stop()
		polled := target("a")
		polled.Polled = true
		w.Set([]Target{polled}, nil)
		synctest.Wait()
		before := w.checks.Load()
		w.event.happens <- nil
		synctest.Wait()
		if w.checks.Load() != before {
			t.Error("the event brought a check forward")
		}
	})
}

func TestEventBringsOneCheckForwardAndKeepsFall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startWatched(t)
		defer w.stop()
		w.broken.Store(true)
		happened := time.Now()
		w.event.happens <- nil
		synctest.Sleep(time.Minute)
		if v := w.lastVerdict(); v.Status != Down || v.Since.Sub(happened) != 2*target("a").Every {
			t.Errorf("the target is %s after %s, want down at the third check", v.Status, v.Since.Sub(happened))
		}
	})
}

func TestConstantEventsAtMostDoubleTheChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startWatched(t)
		defer w.stop()
		close(w.event.happens)
		const intervals = 100
		synctest.Sleep(intervals * target("a").Every)
		if checks := w.checks.Load(); checks > 2*intervals+earlyBurst+1 {
			t.Errorf("%d checks ran in %d intervals", checks, intervals)
		}
	})
}

func TestWatchThatFailsLeavesTheRegularChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startWatched(t)
		defer w.stop()
		w.event.happens <- errors.ErrUnsupported
		synctest.Sleep(10 * target("a").Every)
		if checks, waiting := w.checks.Load(), w.event.waiting.Load(); checks < 9 || checks > 11 || waiting > 0 {
			t.Errorf("%d checks ran in 10 intervals, and %d watches wait", checks, waiting)
		}
	})
}

func TestWatchEndsWithItsTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startWatched(t)
		defer w.stop()
		before := w.event.waiting.Load()
		w.Set(nil, nil)
		synctest.Wait()
		if after := w.event.waiting.Load(); before != 1 || after != 0 {
			t.Errorf("%d watches waited with the target, and %d without", before, after)
		}
	})
}
