package director

import (
	"context"
	"sync"
	"time"
)

// rounds runs a function for many callers, one run at a time. Callers that arrive during a run share the next one. So
// each caller gets the result of a run that began after its call, and a run that hangs blocks only one goroutine.
type rounds[T any] struct {
	run   func() T
	start func(func()) // starts a goroutine

	mu      sync.Mutex // guards the following
	running bool
	next    *round[T] // nil if there are no callers
}

type round[T any] struct {
	ended  chan struct{}
	result T
}

// join returns the next run, and starts it unless another run is in progress.
func (r *rounds[T]) join() *round[T] {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == nil {
		r.next = &round[T]{ended: make(chan struct{})}
	}
	joined := r.next
	if !r.running {
		r.running = true
		r.start(r.work)
	}
	return joined
}

// work runs the function until no caller waits.
func (r *rounds[T]) work() {
	for {
		r.mu.Lock()
		now := r.next
		r.next, r.running = nil, now != nil
		r.mu.Unlock()
		if now == nil {
			return
		}
		now.result = r.run()
		close(now.ended)
	}
}

// wait returns the result of a run, or an error if ctx ends or bound passes first.
func (r *rounds[T]) wait(ctx context.Context, bound time.Duration) (result T, err error) {
	ctx, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	joined := r.join()
	select {
	case <-joined.ended:
		return joined.result, nil
	case <-ctx.Done():
		return result, ctx.Err()
	}
}
