// Package syncx provides waits that a context can end, and sends on a channel that never block.
package syncx

import (
	"context"
	"time"
)

// Sleep waits for d. If ctx ends first, it returns the cause.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Wake wakes the receiver of c, now or when it next receives. The channel must have a buffer of one.
func Wake(c chan<- struct{}) { Offer(c, struct{}{}) }

// Offer queues a value unless the queue is full, and reports whether it did.
func Offer[T any](queue chan<- T, value T) bool {
	select {
	case queue <- value:
		return true
	default:
		return false
	}
}
