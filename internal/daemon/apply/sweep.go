package apply

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/util/progress"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// largeTable is the number of services from which a sweep reads the table in slices.
	largeTable = 200
	// sliceLen is the number of services in a slice. New work waits for one or two slices.
	sliceLen = 8
)

// tableSweep compares a large IPVS table with the kernel, one slice at a time, between the applications. It changes
// nothing: if it finds a difference, an application compares and repairs the whole table.
type tableSweep struct {
	unread []ipvsctl.ServiceKey // sorted; empty if no sweep is under way
	took   time.Duration        // for the slices so far
}

// beginSweep starts a sweep of the table, unless one is under way.
func (t *tableState) beginSweep(w Work) {
	if len(t.sweep.unread) > 0 {
		return
	}
	keys := slices.SortedFunc(maps.Keys(w.Configured), ipvsctl.ServiceKey.Compare)
	t.sweep = tableSweep{unread: keys}
	t.suspect = false
}

// always is a channel that is always ready.
var always = func() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// due returns a channel that is ready as long as there is a slice to read.
func (s *tableSweep) due() <-chan struct{} {
	if len(s.unread) == 0 {
		return nil
	}
	return always
}

// sweepSlice compares the next slice of the table. It reports whether an application has to follow.
func (a *Applier) sweepSlice(ctx context.Context) (differs bool) {
	t := &a.table
	count := min(sliceLen, len(t.sweep.unread))
	keys := t.sweep.unread[:count]
	t.sweep.unread = t.sweep.unread[count:]

	watch, stop := a.beginBusy(ctx)
	defer stop()
	live, err := a.host.IPVS().ReadServices(watch, keys)
	if ctx.Err() != nil {
		return false // the Applier ends
	}
	ops := ipvsctl.Plan(a.last.State.Table.Of(keys), live, a.deletable(a.last))
	t.sweep.took += watch.Age(time.Now())

	t.differs = err != nil || len(ops) > 0
	complete := len(t.sweep.unread) == 0
	if complete {
		t.readTook = t.sweep.took
	}
	if complete || t.differs {
		t.sweep = tableSweep{}
	}
	return t.differs
}

// beginBusy returns the context for one piece of work with the kernel. The Applier is busy until stop is called.
func (a *Applier) beginBusy(ctx context.Context) (watch *progress.Watch, stop func()) {
	watch, stopWatch := progress.WithTimeout(ctx, Timeout)
	a.busy.Store(watch)
	return watch, func() {
		a.busy.Store(nil)
		stopWatch()
	}
}
