package main

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// maxSilence is the longest time without output.
const maxSilence = 30 * time.Second

// activity counts the tests and subtests that have ended, also in test VMs whose output comes later.
type activity struct{ ended atomic.Int64 }

// breakSilence prints a line whenever there was no output for maxSilence, until ctx ends.
func (r *runner) breakSilence(ctx context.Context) {
	started := time.Now()
	for syncx.Sleep(ctx, maxSilence-r.silence()) == nil {
		if r.silence() >= maxSilence {
			r.printf("      still working after %v; %d tests and subtests have ended\n",
				time.Since(started).Round(time.Second), r.activity.ended.Load())
		}
	}
}

// silence returns the time since the last output.
func (r *runner) silence() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.lastOutput)
}
