package director

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/problems"
)

// batchLimit is the most queued values that handleBatch takes in one turn, so that a flood can't block the loop.
const batchLimit = 1024

// eventLoop lets other goroutines run functions on the loop, the one goroutine that may touch the director's state. The
// fields changed and nextTick belong to the loop, and the rest are safe for concurrent use.
type eventLoop struct {
	env        nodeview.Env
	end        context.CancelFunc // cancels env.Background, which stops the background goroutines
	goroutines sync.WaitGroup     // the background goroutines, which Run waits for
	commands   chan command       // unbuffered; the loop takes one command per turn
	changed    chan struct{}      // closed and replaced by wakeWaiters; see nodeview.View.Changed
	nextTick   time.Time          // when reconcile's once-a-second steps are next due; zero until the loop runs
}

// command is a function to run on the loop.
type command struct {
	run  func()
	done chan struct{} // closed after run and the following reconcile have returned
}

func (l *eventLoop) init(record func(journal.Event), log *slog.Logger) {
	l.env = nodeview.Env{Go: l.goroutines.Go, Record: record, Problems: problems.NewSet(log), Log: log}
	l.env.Background, l.end = context.WithCancel(context.Background())
	l.commands = make(chan command)
	l.changed = make(chan struct{})
}

// do runs f on the loop, and returns once the following reconcile has passed its effects on to the outputs. If do
// returns an error, it's ctx's, and f never ran. The reverse doesn't hold: an idle loop may still accept f after ctx
// has been canceled. Once the loop has exited, do blocks until ctx is canceled. Calling do from the loop deadlocks.
func (l *eventLoop) do(ctx context.Context, f func()) error {
	c := command{run: f, done: make(chan struct{})}
	select {
	case l.commands <- c:
		<-c.done
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// doErr runs f on the loop, like do, and returns f's error, or ctx's if f never ran.
func (l *eventLoop) doErr(ctx context.Context, f func() error) (err error) {
	run := func() { err = f() }
	if ctxErr := l.do(ctx, run); ctxErr != nil {
		return ctxErr
	}
	return err
}

// doUnlessEnded runs f on the loop, like do, but can't be canceled by a request, which suits cleanup. It only gives up
// when the director exits.
func (l *eventLoop) doUnlessEnded(f func()) { _ = l.do(l.env.Background, f) }

// wakeWaiters wakes every goroutine that's waiting on nodeview.View.Changed for the director's state to change.
func (l *eventLoop) wakeWaiters() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// forward starts a goroutine that calls handle on the loop for each value received on from, and calls closed on the
// loop when the channel is closed. Either function may be nil if it will never be needed.
func (l *eventLoop) forward[T any](from <-chan T, handle func(T), closed func()) {
	ctx := l.env.Background
	l.goroutines.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case value, ok := <-from:
				if !ok {
					_ = l.do(ctx, closed)
					return
				}
				_ = l.do(ctx, func() { handle(value) })
			}
		}
	})
}

// handleBatch calls handle for first and for up to batchLimit values that are already queued in waiting, so that they
// all share one reconcile. It never blocks.
func handleBatch[T any](first T, waiting <-chan T, handle func(T)) {
	handle(first)
	for range batchLimit {
		select {
		case next, ok := <-waiting:
			if !ok {
				return // forward will notice that the channel is closed
			}
			handle(next)
		default:
			return
		}
	}
}
