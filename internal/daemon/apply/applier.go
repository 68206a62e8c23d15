// Package apply brings a host to its desired state and keeps it there: virtual interfaces,
// addresses, routes, the IPVS table, firewall marks, source NAT, kernel parameters and announcements. After a
// crash of the node it removes what the node left behind.
//
// All changes are made by one goroutine, so a slow kernel delays nothing else. One run of these changes is called an
// application. A sweep is an application that compares everything with the kernel, even what has not changed. A
// large IPVS table is swept in slices between the applications, so that a takeover does not wait for it.
package apply

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/progress"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// Timeout is how long an application may go on without progress. A kernel that hangs must not block the Applier
	// forever, but a large table may take longer than this.
	Timeout = 30 * time.Second
	// retryAfter is the pause after a failed application.
	retryAfter = time.Second
	// SweepEvery is how often the whole host is compared with its desired state, to repair
	// changes that no event reports.
	SweepEvery = 10 * time.Second
	// udevTime is how long the parameters of a new link are compared every second. At some time after its creation,
	// udev applies those of the system, such as a strict rp_filter.
	udevTime = 5 * time.Second
	// maxOpsLogged limits how many changes of the IPVS table one application logs. A takeover
	// of many services has no time for more.
	maxOpsLogged = 100
)

// Applier applies the desired state to a host in one goroutine, Run. Only the latest work counts, and it
// describes the whole host, so skipping earlier work loses nothing. The Applier changes only haldir's own objects,
// and never flushes. An object that fails does not stop the others.
type Applier struct {
	host   Host
	runDir string
	log    *slog.Logger
	record func(journal.Event) // adds an event to the journal

	wake         chan struct{}                  // starts an application
	rulesChanged chan struct{}                  // nftables has changed
	staleSysctls atomic.Bool                    // the kernel parameters have to be compared
	staleSync    atomic.Bool                    // the synchronisation daemons have to be restarted
	busy         atomic.Pointer[progress.Watch] // of the current work with the kernel; nil if there is none

	mu      sync.Mutex                    // guards the fields of this block
	work    Work                          // the latest desired state
	applied Outcome                       // the latest outcome; only Run writes it, so Run reads it without mu
	changed chan struct{}                 // closed and replaced with each outcome
	trouble chan struct{}                 // gets a value when the failures change
	owned   func(ipvsctl.ServiceKey) bool // reports whether a service is ours; nil until there have been services

	// Run owns all fields from here on.

	last  Work      // the work of the last application that was not interrupted
	swept time.Time // when the last sweep began
	// routingDue is when the routes have to be read again if nothing wakes the Applier before.
	routingDue time.Time
	linksAdded time.Time // when the desired state last got a further link

	// mayExist records which kinds of our objects might exist on the host. The Applier does not
	// read the other kinds, because the kernel may lack support for them.
	mayExist struct{ links, routes, marks, snat, notrack bool }

	announcements announcements
	conflicts     conflicts[netif.Address]
	table         tableState
	linger        lingerState
	// routeConflicts identifies routes and rules by their text in netif.RoutingResult.
	routeConflicts conflicts[string]
	schedulers     map[string]bool // the schedulers that the kernel supports, as far as is known
	services       *serviceRecord
	syncs          []ipvsctl.SyncDaemon            // our sync daemons, as the file at syncsPath records them
	watches        struct{ rules, conntrack bool } // which goroutines the method watch has started
}

// New returns an Applier that starts with the records that a previous process left in the run directory. For each
// unreadable record, New calls the function damaged with a description of the consequence. The function record adds an
// event to the journal and must not block.
func New(
	host Host,
	runDir string,
	log *slog.Logger,
	record func(journal.Event),
	damaged func(consequence string, err error),
) *Applier {
	services, err := openServiceRecord(runDir)
	if err != nil {
		damaged("IPVS services that are no longer configured will not be removed", err)
	}
	var syncs []ipvsctl.SyncDaemon
	if err := statefile.Load(syncsPath(runDir), &syncs); err != nil {
		damaged("synchronisation daemons that are no longer configured will not be stopped", err)
	}
	if err := statefile.Load(timeoutsPath(runDir), new(ipvsctl.HeldTimeouts)); err != nil {
		damaged("the original timeouts of connections will not be restored", err)
	}
	a := &Applier{
		host:          host,
		runDir:        runDir,
		log:           log,
		record:        record,
		wake:          make(chan struct{}, 1),
		changed:       make(chan struct{}),
		trouble:       make(chan struct{}, 1),
		announcements: announcements{host: host},
		services:      services,
		syncs:         syncs,
		rulesChanged:  make(chan struct{}, 1),
	}
	a.mayExist.links = true
	a.mayExist.routes = true
	a.schedulers = make(map[string]bool)
	if len(services.current) > 0 { // a previous process may have left rules, unless the kernel has never had any
		a.mayExist.snat = isInKernel(host, "nft_nat")
		a.mayExist.notrack = isInKernel(host, "nf_tables")
	}
	return a
}

// isInKernel reports whether a module is loaded or built in.
func isInKernel(host Host, module string) bool {
	state, _ := host.Module(module)
	return state == netif.ModuleLoaded || state == netif.ModuleBuiltIn
}

// Set replaces the desired state. It never blocks.
func (a *Applier) Set(w Work) {
	a.mu.Lock()
	a.work = w
	a.mu.Unlock()
	syncx.Wake(a.wake)
	runtime.Gosched() // run the Applier now, not when another thread has woken up: clients may be waiting
}

// Kick starts a comparison with the kernel.
func (a *Applier) Kick() { syncx.Wake(a.wake) }

// LinkCameUp starts a comparison that includes the kernel parameters of the new interface.
func (a *Applier) LinkCameUp() {
	a.staleSysctls.Store(true)
	a.Kick()
}

// Restore restores the original settings of the host. Run must have ended.
func (a *Applier) Restore(ctx context.Context) error {
	restoreErr := restoreHost(ctx, a.runDir, a.host)
	recordErr := a.services.remove()
	return errors.Join(restoreErr, recordErr)
}

// Outcome returns the latest outcome.
func (a *Applier) Outcome() Outcome {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.applied
}

// Troubles returns a channel that receives a value after failures have begun, changed or ended.
func (a *Applier) Troubles() <-chan struct{} { return a.trouble }

// Wait blocks until the work of this generation, or a later one, has been applied.
func (a *Applier) Wait(ctx context.Context, generation uint64) (Outcome, error) {
	for {
		a.mu.Lock()
		outcome := a.applied
		changed := a.changed
		a.mu.Unlock()
		if outcome.Generation >= generation {
			return outcome, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return outcome, ctx.Err()
		}
	}
}

// BusyFor returns how long the current application has been running, and for how long it has made no progress.
func (a *Applier) BusyFor(now time.Time) (busy, still time.Duration) {
	if watch := a.busy.Load(); watch != nil {
		return watch.Age(now), watch.Still(now)
	}
	return 0, 0
}

// Run applies the latest work until ctx ends.
func (a *Applier) Run(ctx context.Context) error {
	timer := time.NewTimer(SweepEvery)
	driftTimer := time.NewTimer(DriftEvery)
	fingerprints := make(chan fingerprint, 1)
	defer timer.Stop()
	defer driftTimer.Stop()
	watching := true // driftTimer runs, or a fingerprint is being read
	for ctx.Err() == nil {
		rulesChanged := a.rulesChanged
		if a.linger.relayChange != nil {
			rulesChanged = nil // repairs wait until the late call has returned, or they would get stuck behind it
		}
		select {
		case <-ctx.Done():
			return nil
		case <-a.wake:
			a.routingDue = time.Time{}
		case <-timer.C: // a sweep or a retry is due
		case <-a.table.sweep.due(): // select is fair, so neither the sweep nor new work can starve the other
			if differs := a.sweepSlice(ctx); !differs {
				continue
			}
		case <-driftTimer.C:
			watching = a.table.asDesired
			if !watching { // there are no services, or the next application compares everything anyway
				continue
			}
			changes := a.table.changes
			go func() { fingerprints <- a.readFingerprint(ctx, changes) }() // takes long if the table is large
			continue
		case f := <-fingerprints:
			affordablePause := costShare * f.took
			driftTimer.Reset(max(DriftEvery, affordablePause))
			if !a.table.suspicious(f) {
				continue
			}
		case <-rulesChanged:
			if err := a.repairRules(ctx); err != nil {
				timer.Reset(retryAfter)
			}
			continue
		}
		pause := a.applyLatest(ctx)
		timer.Reset(pause)
		if !watching && a.table.asDesired {
			watching = true
			driftTimer.Reset(DriftEvery)
		}
	}
	return nil
}

// applyLatest applies the latest work once. It returns how long to wait before the next time.
func (a *Applier) applyLatest(ctx context.Context) time.Duration {
	a.mu.Lock()
	w := a.work
	a.mu.Unlock()
	if w.Generation == 0 {
		return SweepEvery // change nothing before the first Set
	}
	now := time.Now()
	// While another program keeps removing our objects, only new work is applied without a pause.
	pause := max(a.conflicts.pause(now), a.routeConflicts.pause(now))
	newWork := w.Generation != a.last.Generation
	if pause > 0 && !newWork {
		return pause
	}
	sweepDue := now.Sub(a.swept) >= a.sweepEvery()
	sweep := sweepDue || a.table.suspect
	if sweep {
		a.swept = now
	}

	watch, stop := a.beginBusy(ctx)
	outcome := a.apply(watch, w, sweep)
	stop()
	if ctx.Err() != nil {
		return 0 // the application was interrupted, so its outcome is meaningless
	}

	a.last = w
	a.publish(outcome)
	a.watch(ctx)
	if !outcome.ok() && !outcome.unsupported() {
		return retryAfter
	}
	nextSweep := a.swept.Add(a.sweepEvery())
	if time.Since(a.linksAdded) < udevTime {
		return min(retryAfter, max(0, time.Until(nextSweep)))
	}
	return max(0, time.Until(nextSweep))
}

// sweepEvery is the time between two sweeps. It grows if the IPVS table is slow to read.
func (a *Applier) sweepEvery() time.Duration {
	affordablePause := costShare * a.table.readTook
	return max(SweepEvery, affordablePause)
}

// apply makes the changes in the order that a takeover needs. It stops announcing lost addresses and removes them, sets
// the IPVS table and nftables, adds new addresses and routes, brings links up, and announces the addresses. Links with
// a virtual MAC address that are no longer desired go down first. The rules of a linger are added before all this, and
// removed after it.
//
// An address without its IPVS service would make the kernel reset the connections of clients. The kernel would reject
// the clients' packets, and would forward the replies of NAT real servers untranslated.
//
// Without a sweep, the IPVS table, kernel parameters and timeouts are compared with the host only where
// the desired state has changed or another program may have interfered.
func (a *Applier) apply(ctx context.Context, w Work, sweep bool) Outcome {
	out := Outcome{Generation: w.Generation}
	a.announcements.stopUnwanted(w.State)
	a.setLinks(ctx, w, &out)
	a.beginLinger(ctx, w, &out)
	w.State.Routing = a.linger.withLocalRoutes(w.State.Routing, w.Lingering.Hidden)
	change := a.removeAddresses(ctx, w, &out)
	out.Table, out.TableErr = a.setTable(ctx, w, sweep)
	a.setRules(ctx, w.State, sweep, &out)
	a.addAddresses(ctx, w, change, &out)
	a.setRouting(ctx, w, &out)
	a.noteConflicts(w, &out)
	a.raiseLinks(ctx, w, &out)
	a.announcements.set(w.State, &out)
	a.endLinger(ctx, w, &out)

	out.Sync, out.SyncErr = a.setSync(ctx, w.Sync)
	out.SysctlErr = a.keepSysctls(w, sweep)
	out.TimeoutErr = a.keepTimeouts(ctx, w, sweep)
	out.NoSchedulers = a.applied.NoSchedulers
	if sweep || !slices.Equal(w.Schedulers, a.last.Schedulers) {
		out.NoSchedulers = a.missingSchedulers(w)
	}
	out.At = time.Now()
	out.Drift = a.table.drift
	return out
}

// publish makes an outcome the latest one, and logs what was changed.
func (a *Applier) publish(outcome Outcome) {
	before := a.applied
	ops := outcome.Table.Ops
	links := outcome.Links.Changed
	routing := outcome.Routing
	// These may be large, and nothing needs them after they were logged.
	outcome.Table.Ops = nil
	outcome.Table.Live = nil
	outcome.Links.Changed = nil
	outcome.Routing.Added = nil
	outcome.Routing.Removed = nil

	a.mu.Lock()
	a.applied = outcome
	close(a.changed)
	a.changed = make(chan struct{})
	a.mu.Unlock()

	if moved := outcome.Addresses.Reordered; len(moved) > 0 {
		a.log.Info("moved virtual addresses behind the node's own", "count", len(moved), "first", moved[0].String())
	}
	for _, change := range links {
		a.log.Info("virtual interface", "change", change)
	}
	for _, route := range routing.Added {
		a.log.Info("routing", "added", route)
	}
	for _, route := range routing.Removed {
		a.log.Info("routing", "removed", route)
	}
	a.logOps(ops, outcome.Table.Failed)
	failuresChanged := a.logFailures(before.Err(), outcome.Err())
	schedulersChanged := !slices.Equal(before.NoSchedulers, outcome.NoSchedulers)
	if failuresChanged || schedulersChanged {
		syncx.Wake(a.trouble)
	}
}

// logOps logs the first changes of the IPVS table that have succeeded. It modifies the list ops.
func (a *Applier) logOps(ops []ipvsctl.Op, failures []ipvsctl.OpError) {
	if len(failures) > 0 { // logFailures logs these
		failed := make(map[string]bool)
		for _, f := range failures {
			failed[f.Op.String()] = true
		}
		ops = slices.DeleteFunc(ops, func(op ipvsctl.Op) bool { return failed[op.String()] })
	}
	shown := min(maxOpsLogged, len(ops))
	for _, op := range ops[:shown] {
		a.log.Info("ipvs", "op", op.String())
	}
	if more := len(ops) - shown; more > 0 {
		a.log.Info("ipvs", "more_operations", more)
	}
}

// logFailures logs the failures of an application unless the previous application had the same failures. It reports
// whether the failures have changed.
func (a *Applier) logFailures(previous, current error) (changed bool) {
	switch {
	case current == nil && previous == nil:
		return false
	case current == nil:
		a.log.Info("the host is in its desired state again")
	case previous == nil || previous.Error() != current.Error():
		a.log.Error("applying the desired state failed; retrying", "error", current)
	default:
		return false
	}
	return true
}
