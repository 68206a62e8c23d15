package syncx

import (
	"context"
	"sync"
	"time"
)

// Rounds runs a function for many callers, one run at a time. Callers that arrive during a run share the next one. So
// each caller gets the result of a run that began after its call, and a run that hangs blocks only one goroutine.
type Rounds[T any] struct {
	Run   func() T
	Start func(func()) // starts a goroutine

	mu      sync.Mutex // guards the following
	running bool       // the goroutine that calls Run exists
	next    *round[T]  // the run that callers have asked for, and that has not begun; nil if there is none
}

// round is one run. Its result is valid once ended is closed.
type round[T any] struct {
	ended  chan struct{}
	result T
}

// Request asks for a run without waiting for it.
func (r *Rounds[T]) Request() { r.join() }

// join returns the next run, and starts it unless another run is in progress.
func (r *Rounds[T]) join() *round[T] {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == nil {
		r.next = &round[T]{ended: make(chan struct{})}
	}
	joined := r.next
	if !r.running {
		r.running = true
		r.Start(r.work)
	}
	return joined
}

// work runs the function until no caller waits.
func (r *Rounds[T]) work() {
	for {
		r.mu.Lock()
		current := r.next
		r.next = nil
		r.running = current != nil
		r.mu.Unlock()
		if current == nil {
			return
		}
		current.result = r.Run()
		close(current.ended)
	}
}

// Wait returns the result of a run, or an error if ctx ends or timeout passes first.
func (r *Rounds[T]) Wait(ctx context.Context, timeout time.Duration) (result T, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	joined := r.join()
	select {
	case <-joined.ended:
		return joined.result, nil
	case <-ctx.Done():
		return result, ctx.Err()
	}
}
