package director

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/util/problems"
)

// batchLimit is how many waiting values handleBatch handles at most, so that a flood does not block the loop.
const batchLimit = 1024

// eventLoop is how other goroutines reach the director's state. Only the fields changed and nextTick belong to the
// loop; the rest is safe for concurrent use.
type eventLoop struct {
	env        nodeview.Env
	end        context.CancelFunc // ends env.Background
	goroutines sync.WaitGroup     // the goroutines of env.Go
	commands   chan command
	changed    chan struct{} // closed and replaced by wakeWaiters; see nodeview.View.Changed
	nextTick   time.Time     // when the periodic steps of reconcile are due; zero until the loop runs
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

// do runs a function on the loop, and waits until the outputs have followed. After the end of the loop it returns the
// error of ctx.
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

// doErr is do for a function that can fail.
func (l *eventLoop) doErr(ctx context.Context, f func() error) (err error) {
	run := func() { err = f() }
	if ctxErr := l.do(ctx, run); ctxErr != nil {
		return ctxErr
	}
	return err
}

// doUnlessEnded is do for a function that must run even if its request was canceled. It does nothing once the director
// has ended.
func (l *eventLoop) doUnlessEnded(f func()) { _ = l.do(l.env.Background, f) }

// wakeWaiters wakes the goroutines that wait for a change.
func (l *eventLoop) wakeWaiters() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// forward starts a goroutine that reads a channel. It runs the function handle on the loop for each value, and the
// function closed once the channel is closed. Either function may be nil if it is never needed.
func forward[T any](l *eventLoop, from <-chan T, handle func(T), closed func()) {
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

// handleBatch handles a value and those queued behind it, so that one turn of the loop is enough for all of them.
func handleBatch[T any](first T, waiting <-chan T, handle func(T)) {
	handle(first)
	for range batchLimit {
		select {
		case next, ok := <-waiting:
			if !ok {
				return // forward finds the channel closed as well
			}
			handle(next)
		default:
			return
		}
	}
}
