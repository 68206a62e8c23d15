package handover

import (
	"context"
	"errors"
	"sync"
)

// ErrCalledOff is returned for a "maintenance on" request that "maintenance off" canceled while it was waiting to
// start.
var ErrCalledOff = errors.New("the maintenance was switched off before it began")

// orCalledOff returns ErrCalledOff if that's why the context wait was canceled, and err otherwise.
func orCalledOff(wait context.Context, err error) error {
	if errors.Is(context.Cause(wait), ErrCalledOff) {
		return ErrCalledOff
	}
	return err
}

// pendingRequests tracks the "maintenance on" requests that are waiting for another operation or an election to finish,
// so that "maintenance off" can cancel them. The zero value is ready to use.
type pendingRequests struct {
	mu      sync.Mutex
	waiting map[context.Context]context.CancelCauseFunc
}

// enter registers a waiting request. It returns a context that callOff cancels with the cause ErrCalledOff, and a
// function that the caller must call when it has finished waiting.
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

// callOff cancels all waiting "maintenance on" requests with the cause ErrCalledOff.
func (p *pendingRequests) callOff() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, cancel := range p.waiting {
		cancel(ErrCalledOff)
	}
}
