// Package apply makes the host's kernel match the state that the director process has computed, and keeps it that way.
// That covers the VIPs and their announcements, interfaces with virtual MAC addresses, routes, the IPVS table, nftables
// rules and kernel parameters. It also cleans up the host after a crash; see [Cleanup].
//
// The director's loop describes the whole desired state as a [Work] and passes it to [Applier.Set], which never blocks.
// One goroutine, [Applier.Run], makes the changes, so a slow kernel delays nothing else. It reports the result as an
// [Outcome]. The Applier reaches the kernel only through the [Host] interface, which [Kernel] implements for real and
// package applytest implements in memory. To see the order of the steps, start at Applier.apply.
//
// # Terms
//
//   - An application is one pass in which the Applier brings the host to the latest Work. To keep takeovers fast, it
//     skips the expensive comparisons for things whose desired state hasn't changed.
//   - A sweep is a periodic application that compares those things with the kernel as well, to repair changes that no
//     event reports. A large IPVS table is swept a few services (a slice) at a time between applications, so that a
//     takeover doesn't have to wait for the whole table.
//   - The fingerprint is a cheap checksum of the kernel's IPVS table. It reveals between sweeps that another program
//     has changed the table, which is called drift.
//   - A conflict is the removal of one of haldir's VIPs, routes or routing rules by another program.
//   - "Our" objects are those that haldir manages, as opposed to the operator's or another program's.
package apply

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/progress"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// Timeout is how long the Applier may work with the kernel without making any progress before it cancels that work,
	// so that a hung kernel can't block it forever. It doesn't limit the total time, because loading a large IPVS table
	// can take longer.
	Timeout = 30 * time.Second
	// retryAfter is how long the Applier waits before it retries changes that have failed.
	retryAfter = time.Second
	// SweepEvery is how often the whole host is compared with its desired state, to repair
	// changes that no event reports.
	SweepEvery = 10 * time.Second
	// udevTime is how long after creating an interface the Applier keeps rechecking it every second. That's needed
	// because udev applies the system's kernel parameters, such as a strict rp_filter, a little after an interface
	// appears.
	udevTime = 5 * time.Second
	// maxOpsLogged limits how many IPVS operations are logged each time the desired state is applied, because a
	// takeover with many services has no time to log them all.
	maxOpsLogged = 100
)

// Applier keeps a host in its desired state. It makes the changes in one goroutine, Run. Each Work describes the whole
// host, so if several arrive while the Applier is busy, it can safely skip to the latest. It changes only haldir's own
// objects and never flushes a table. If one object fails, the others are still applied.
type Applier struct {
	host   Host
	runDir string
	log    *slog.Logger
	record func(journal.Event) // adds an event to the journal

	wake         chan struct{}                  // tells Run to apply the latest work
	rulesChanged chan struct{}                  // tells Run that something in nftables has changed
	staleSysctls atomic.Bool                    // the kernel parameters may have changed and need checking
	staleSync    atomic.Bool                    // the IPVS sync daemons have to be restarted
	busy         atomic.Pointer[progress.Watch] // tracks the kernel work in progress; nil while idle

	mu      sync.Mutex                    // guards the fields of this block
	work    Work                          // the latest desired state
	applied Outcome                       // the latest outcome; only Run writes it, so Run reads it without mu
	changed chan struct{}                 // closed and replaced after each outcome, to wake Wait
	trouble chan struct{}                 // signaled when the failures change; see Troubles
	owned   func(ipvsctl.ServiceKey) bool // reports whether an IPVS service is ours; see Owned

	// Run owns all fields from here on.

	last  Work      // the most recently applied work, whether or not that succeeded
	swept time.Time // when the last periodic comparison of the whole host (a sweep) began
	// routingDue is the earliest time at which a sweep reads the routes again. Set and Kick clear it.
	routingDue time.Time
	linksAdded time.Time // when the number of desired virtual interfaces last grew; see udevTime

	// mayExist records which kinds of haldir's objects might exist on the host. If a kind is neither desired nor marked
	// here, the Applier doesn't even read it, because the kernel may not support it.
	mayExist struct{ links, routes, marks, snat, notrack, guard bool }

	announcements announcements
	conflicts     conflicts[netif.Address] // the VIPs that another program has recently removed
	table         tableState
	linger        lingerState
	// routeConflicts tracks the routes and routing rules that another program has recently removed. They're identified
	// by their text in netif.RoutingResult.
	routeConflicts conflicts[string]
	schedulers     map[string]bool // the IPVS schedulers that aren't worth checking for again
	services       *serviceRecord
	syncs          []ipvsctl.SyncDaemon            // our IPVS sync daemons, as saved in the file at syncsPath
	watches        struct{ rules, conntrack bool } // which watcher goroutines Applier.watch has started
}

// New returns an Applier for host. It reads the state files in runDir to learn which IPVS services, sync daemons and
// timeouts a previous director process set up. If a file is unreadable, New calls damaged with a description of the
// consequence and carries on. The Applier calls record to add an event to the journal, so record must not block.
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
	// A previous process may have left interfaces and routes behind.
	a.mayExist.links = true
	a.mayExist.routes = true
	a.schedulers = make(map[string]bool)
	if len(services.current) > 0 { // a previous process may have left rules, unless the kernel has never had any
		a.mayExist.snat = isInKernel(host, "nft_nat")
		a.mayExist.notrack = isInKernel(host, "nf_tables")
		a.mayExist.guard = a.mayExist.notrack
	}
	return a
}

// isInKernel reports whether a kernel module is loaded or built in.
func isInKernel(host Host, module string) bool {
	state, _ := host.Module(module)
	return state == netif.ModuleLoaded || state == netif.ModuleBuiltIn
}

// Set replaces the desired state and wakes Run to apply it. It never blocks.
func (a *Applier) Set(w Work) {
	a.mu.Lock()
	a.work = w
	a.mu.Unlock()
	syncx.Wake(a.wake)
	runtime.Gosched() // run the Applier now, not when another thread has woken up: clients may be waiting
}

// Kick makes Run apply the current desired state again, for example after an address or a route has disappeared from
// the host. It never blocks.
func (a *Applier) Kick() { syncx.Wake(a.wake) }

// LinkCameUp tells the Applier that an interface has come up. Like Kick, it applies the desired state again, but it
// also rechecks the kernel parameters, since a recreated interface starts with the defaults.
func (a *Applier) LinkCameUp() {
	a.staleSysctls.Store(true)
	a.Kick()
}

// Restore puts the kernel parameters and IPVS timeouts back to their original values when haldir stops. It also deletes
// the CleanupPlan and the list of haldir's IPVS services from the run directory. Call it only after Run has returned.
func (a *Applier) Restore(ctx context.Context) error {
	restoreErr := restoreHost(ctx, a.runDir, a.host)
	recordErr := a.services.remove()
	return errors.Join(restoreErr, recordErr)
}

// Outcome returns the result of the latest attempt to apply the desired state.
func (a *Applier) Outcome() Outcome {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.applied
}

// Troubles returns a channel that receives a value whenever the errors or the missing schedulers in the Outcome change,
// including when they go away. It does the same for Outcome.Unloaded, which another node may be waiting for.
func (a *Applier) Troubles() <-chan struct{} { return a.trouble }

// Wait blocks until the Work with this generation, or a later one, has been applied, and returns the outcome. It
// returns an error only if ctx is done first. Failures on the host are in the Outcome.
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

// BusyFor returns how long the Applier's current work with the kernel has been running (busy), and how long it has gone
// without progress (still). Both are zero while the Applier is idle.
func (a *Applier) BusyFor(now time.Time) (busy, still time.Duration) {
	if watch := a.busy.Load(); watch != nil {
		return watch.Age(now), watch.Still(now)
	}
	return 0, 0
}

// Run applies each new Work, retries failures and repairs changes made by other programs, until ctx is done.
func (a *Applier) Run(ctx context.Context) error {
	timer := time.NewTimer(SweepEvery)
	driftTimer := time.NewTimer(DriftEvery)
	fingerprints := make(chan fingerprint, 1)
	defer timer.Stop()
	defer driftTimer.Stop()
	watching := true // driftTimer is running, or a fingerprint is being read
	for ctx.Err() == nil {
		rulesChanged := a.rulesChanged
		if a.linger.relayChange != nil {
			// A takeover has left a slow SetRelays call running. Put off repairs, or they'd get stuck behind it.
			rulesChanged = nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-a.wake:
			a.routingDue = time.Time{} // the cause may be a deleted route, so read the routes this time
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

// applyLatest applies the latest Work once and publishes the outcome. It returns how long Run should wait before the
// next retry or sweep.
func (a *Applier) applyLatest(ctx context.Context) time.Duration {
	a.mu.Lock()
	w := a.work
	a.mu.Unlock()
	if w.Generation == 0 {
		return SweepEvery // change nothing before the first Set
	}
	now := time.Now()
	// If another program keeps removing our VIPs or routes, slow down the repairs. New work is never delayed.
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
	// Retry soon, unless the only failures are features that the kernel lacks.
	if !outcome.ok() && !outcome.unsupported() {
		return retryAfter
	}
	nextSweep := a.swept.Add(a.sweepEvery())
	if time.Since(a.linksAdded) < udevTime {
		return min(retryAfter, max(0, time.Until(nextSweep)))
	}
	return max(0, time.Until(nextSweep))
}

// sweepEvery returns the time between two full comparisons of the host with its desired state. That's SweepEvery, or
// longer if the IPVS table is slow to read.
func (a *Applier) sweepEvery() time.Duration {
	affordablePause := costShare * a.table.readTook
	return max(SweepEvery, affordablePause)
}

// apply brings the host to the state that w describes, in the order that a takeover needs:
//
//   - Stop announcing the VIPs that this node has lost, and take down virtual MAC interfaces that aren't wanted.
//   - Add the rules for a linger, which must exist before a VIP comes or goes.
//   - Remove the lost VIPs.
//   - Set the IPVS table and the nftables rules.
//   - Add new VIPs and routes, bring the virtual MAC interfaces up, and announce the VIPs.
//   - Remove linger rules that are no longer needed, and set the sync daemons, kernel parameters and timeouts.
//
// The order avoids having a VIP on the host without its IPVS services. The kernel would then reject the clients'
// packets, resetting their connections, and would forward replies from NAT real servers untranslated.
//
// Unless sweep is true, the IPVS table, kernel parameters and timeouts are compared with the host only where the
// desired state has changed or another program may have interfered.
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
	out.GuardErr = a.guardForwarding(ctx, w, sweep)
	out.SysctlErr = a.keepSysctls(w, sweep)
	out.TimeoutErr = a.keepTimeouts(ctx, w, sweep)
	out.FTPErr = a.loadFTPHelper(ctx, w, sweep)
	out.NoSchedulers = a.applied.NoSchedulers
	if sweep || !slices.Equal(w.Schedulers, a.last.Schedulers) {
		out.NoSchedulers = a.missingSchedulers(w)
	}
	if errors.Join(out.TableErr, out.Table.Err(), out.AddressErr, out.Addresses.Err()) == nil {
		out.Unloaded = w.State.Unloaded
	}
	out.At = time.Now()
	out.Drift = a.table.drift
	return out
}

// publish makes outcome available to Outcome and Wait, logs what was changed on the host, and signals Troubles if the
// failures are different from last time.
func (a *Applier) publish(outcome Outcome) {
	before := a.applied
	ops := outcome.Table.Ops
	links := outcome.Links.Changed
	routing := outcome.Routing
	// These lists may be large, and they're only needed for the log, so don't keep them.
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
	if failuresChanged || schedulersChanged || !maps.Equal(before.Unloaded, outcome.Unloaded) {
		syncx.Wake(a.trouble)
	}
}

// logOps logs the IPVS operations that succeeded, up to maxOpsLogged of them. It overwrites the elements of ops.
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

// logFailures logs the error from applying the desired state, or the recovery if current is nil. It stays quiet if
// current is the same as the previous attempt's error, and reports whether the two differ.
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
