package syncx

import (
	"sync/atomic"
	"time"
)

// Busy shows other goroutines how long a call that might hang has been running. The zero value is ready to use.
type Busy struct {
	began atomic.Pointer[time.Time] // nil between two calls
}

// Do calls fn. Only one goroutine at a time may use it.
func (b *Busy) Do(fn func()) {
	b.began.Store(new(time.Now()))
	defer b.began.Store(nil)
	fn()
}

// For returns how long the current call has been running, or zero if there is none.
func (b *Busy) For() time.Duration {
	began := b.began.Load()
	if began == nil {
		return 0
	}
	return time.Since(*began)
}
