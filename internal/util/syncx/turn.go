package syncx

import "context"

// Turn is a mutex for long work. A context can end the wait for it.
type Turn chan struct{}

// NewTurn returns a turn that nobody has.
func NewTurn() Turn { return make(Turn, 1) }

// Take waits for the turn. If ctx ends first, it returns the error of ctx.
func (t Turn) Take(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// TryTake takes the turn if it is free, and reports whether it did.
func (t Turn) TryTake() bool { return Offer(t, struct{}{}) }

// Taken reports whether somebody has the turn.
func (t Turn) Taken() bool { return len(t) > 0 }

// Release ends the turn.
func (t Turn) Release() { <-t }
