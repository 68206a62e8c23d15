package handover

import (
	"context"
	"errors"
	"sync"
)

// ErrCalledOff is the error of a maintenance that was switched off while it waited to begin.
var ErrCalledOff = errors.New("the maintenance was switched off before it began")

// orCalledOff returns ErrCalledOff if that has ended a wait, and otherwise err.
func orCalledOff(wait context.Context, err error) error {
	if errors.Is(context.Cause(wait), ErrCalledOff) {
		return ErrCalledOff
	}
	return err
}

// pendingRequests holds the maintenances that wait for their turn, or for the end of an election. The zero value is
// empty.
type pendingRequests struct {
	mu      sync.Mutex
	waiting map[context.Context]context.CancelCauseFunc
}

// enter returns a context for the wait, which callOff ends with the cause ErrCalledOff.
func (p *pendingRequests) enter(ctx context.Context) (wait context.Context, leave func()) {
	wait, cancel := context.WithCancelCause(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting == nil {
		p.waiting = make(map[context.Context]context.CancelCauseFunc)
	}
	p.waiting[wait] = cancel
	return wait, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.waiting, wait)
		cancel(nil)
	}
}

// callOff ends all waits.
func (p *pendingRequests) callOff() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, cancel := range p.waiting {
		cancel(ErrCalledOff)
	}
}
