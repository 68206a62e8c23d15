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
	// largeTable is the number of IPVS services at which a sweep starts reading the table in slices, not all at once.
	largeTable = 200
	// sliceLen is how many services of a large table a sweep reads at a time. New work waits for one or two such reads.
	sliceLen = 8
)

// tableSweep is the progress of a periodic comparison of a large IPVS table with the kernel. Run compares a few
// services (a slice) at a time, in between other work. The sweep itself changes nothing. If it finds a difference, the
// Applier compares and repairs the whole table.
type tableSweep struct {
	unread []ipvsctl.ServiceKey // the services still to compare, sorted; empty if no sweep is in progress
	took   time.Duration        // the total time spent on the slices so far
}

// beginSweep starts comparing the configured IPVS services with the kernel in slices, unless that's already in
// progress.
func (t *tableState) beginSweep(w Work) {
	if len(t.sweep.unread) > 0 {
		return
	}
	keys := slices.SortedFunc(maps.Keys(w.Configured), ipvsctl.ServiceKey.Compare)
	t.sweep = tableSweep{unread: keys}
	t.suspect = false
}

// always is a closed channel, so receiving from it never blocks.
var always = func() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// due returns a channel for Run's select. It's ready if there are services left to compare, and nil otherwise.
func (s *tableSweep) due() <-chan struct{} {
	if len(s.unread) == 0 {
		return nil
	}
	return always
}

// sweepSlice compares the next sliceLen IPVS services with the kernel. It returns true if they differ or can't be read,
// in which case the caller has to apply the desired state again.
func (a *Applier) sweepSlice(ctx context.Context) (differs bool) {
	t := &a.table
	count := min(sliceLen, len(t.sweep.unread))
	keys := t.sweep.unread[:count]
	t.sweep.unread = t.sweep.unread[count:]

	watch, stop := a.beginBusy(ctx)
	defer stop()
	live, err := a.host.IPVS().ReadServices(watch, keys)
	if ctx.Err() != nil {
		return false // Run is stopping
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

// beginBusy returns a context for one piece of work with the kernel, which is canceled after Timeout without progress.
// BusyFor reports on that work until you call stop.
func (a *Applier) beginBusy(ctx context.Context) (watch *progress.Watch, stop func()) {
	watch, stopWatch := progress.WithTimeout(ctx, Timeout)
	a.busy.Store(watch)
	return watch, func() {
		a.busy.Store(nil)
		stopWatch()
	}
}
