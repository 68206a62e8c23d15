package guest

import (
	"context"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// reminderInterval is the time after which a step of the preparation is reported again.
const reminderInterval = 30 * time.Second

// reminder reports a step of the preparation repeatedly, until the next one begins.
type reminder struct {
	progress  Progress
	cancel    context.CancelFunc // nil before the first step
	repeating sync.WaitGroup
}

func (r *reminder) begin(step string) {
	r.stop()
	r.progress.begin(step)
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel = cancel
	r.repeating.Go(func() {
		for syncx.Sleep(ctx, reminderInterval) == nil {
			r.progress.begin("still " + step)
		}
	})
}

// stop ends the current step, if there is one.
func (r *reminder) stop() {
	if r.cancel != nil {
		r.cancel()
	}
	r.repeating.Wait()
}
