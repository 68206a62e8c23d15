package healthcheck

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// onceLimit is the number of checks that Once makes at the same time.
const onceLimit = 256

// Once checks each target once, many at the same time. It calls report with each result as it arrives, one call
// at a time. It returns after the last result, or with the error of ctx. A nil log means [slog.Default].
func Once(
	ctx context.Context,
	targets []Target,
	log *slog.Logger,
	report func(t Target, r Result, took time.Duration),
) error {
	return NewRunner(nil, log).Once(ctx, targets, report)
}

// Once is like the function [Once], but also supports the types added with Extend. Do not use it together with Run.
func (r *Runner) Once(
	ctx context.Context, targets []Target, report func(t Target, r Result, took time.Duration),
) error {
	var reporting sync.Mutex // allows one call of report at a time
	var all sync.WaitGroup
	slots := make(chan struct{}, onceLimit)
	for _, t := range targets {
		check, err := r.prepare(t)
		if err != nil {
			invalid := Result{Outcome: Inconclusive, Reason: ReasonInvalid, Detail: err.Error()}
			reporting.Lock()
			report(t, invalid, 0)
			reporting.Unlock()
			continue
		}

		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			all.Wait()
			return ctx.Err()
		}
		all.Go(func() {
			defer func() { <-slots }()
			bounded, cancel := context.WithTimeout(ctx, t.Timeout)
			defer cancel()
			begun := time.Now()
			result := r.runCheck(bounded, begun, check, t)
			took := time.Since(begun)

			reporting.Lock()
			defer reporting.Unlock()
			if ctx.Err() == nil {
				report(t, result, took)
			}
		})
	}
	all.Wait()
	return ctx.Err()
}
