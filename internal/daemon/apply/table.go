package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// DriftEvery is how often the Applier reads the IPVS table's fingerprint (a checksum) to detect changes by other
	// programs. That's much cheaper than comparing the table.
	DriftEvery = time.Second
	// costShare limits sweeps and fingerprints to about 1/costShare of the time each, by making the pause after reading
	// the IPVS table at least costShare times as long as the read took.
	costShare = 50
	// maxRepairsShown limits how many IPVS operations Drift.Repairs lists for the status.
	maxRepairsShown = 10
)

// Drift describes the changes that other programs made to the IPVS table and that haldir undid.
type Drift struct {
	At    time.Time // when the last repair happened; zero if there hasn't been one
	Times int       // the number of repairs since this process started
	// Repairs lists the first few operations of the last repair. Operations counts all operations of that repair.
	Repairs    []string
	Operations int
}

// tableState is what the Applier knows about the kernel's IPVS table. It isn't a cached copy of the table, because the
// Applier reads a service again before changing it, and each sweep reads them all.
type tableState struct {
	asDesired bool // the last call to setTable fully succeeded; false if there are no services
	changes   int  // how many IPVS operations this process has attempted
	// suspect is true if another program may have changed the table since it was last
	// read. It stays true after a repair, until a comparison finds nothing to repair,
	// because that program may still be at work.
	suspect bool
	// differs is true if sweepSlice found services that don't match the desired state, or couldn't read them.
	differs     bool
	sweep       tableSweep
	fingerprint uint64        // the table's last checksum; zero if haldir has changed the table since
	readTook    time.Duration // duration of the last comparison of the whole table
	drift       Drift
}

// setTable brings the IPVS table to its desired state. Normally it only touches the services whose desired state has
// changed. It compares the whole table if the last attempt failed, a difference was found, or the set of managed
// services has changed. If sweep is true, it also compares a small table right away, or starts comparing a large one in
// slices.
func (a *Applier) setTable(ctx context.Context, w Work, sweep bool) (ipvsctl.Result, error) {
	t := &a.table
	recorded := a.services.current
	wasAsDesired := a.table.asDesired
	t.asDesired = false
	if len(w.Configured) == 0 && len(recorded) == 0 {
		t.suspect = false
		t.fingerprint = 0
		t.sweep = tableSweep{}
		return ipvsctl.Result{}, nil // don't touch IPVS, which this kernel may not have
	}
	// Carry on even if saving fails. The file only matters to a later process, and clients need the table.
	recordErr := a.services.add(w.Configured)
	a.mu.Lock()
	a.owned = func(key ipvsctl.ServiceKey) bool { return w.Configured[key] || recorded[key] }
	a.mu.Unlock()

	sweep = sweep || t.suspect
	sweepsAtOnce := sweep && len(w.State.Table) < largeTable
	inDoubt := t.differs || !wasAsDesired
	whole := sweepsAtOnce || inDoubt || !managesSameServices(a.last, w)
	if whole {
		t.differs = false
		t.sweep = tableSweep{}
	} else if sweep {
		t.beginSweep(w)
	}
	result, err := a.reconcileTable(ctx, w, whole) // the operations in the result count even after an error
	newWork := w.Generation != a.last.Generation
	switch {
	case len(result.Ops) == 0:
		if whole && err == nil {
			t.suspect = false
		}
	case newWork: // a retry adds no event, because it repeats the operations that the kernel has refused
		a.record(journal.Event{At: time.Now(), Kind: journal.KindIPVS, To: "changed", Detail: summary(result.Ops)})
	case wasAsDesired: // the work is the same, so another program has changed the table
		a.noteDrift(result.Ops)
	}
	if len(result.Ops) > 0 {
		t.changes += len(result.Ops)
		t.fingerprint = 0
	}

	reconciled := err == nil && len(result.Failed) == 0
	if reconciled && recordErr == nil {
		err = a.services.replace(w.Configured)
		t.asDesired = err == nil
	}
	return result, errors.Join(recordErr, err)
}

// managesSameServices reports whether a and b have the same configured IPVS services, and leave the same ones
// untouched.
func managesSameServices(a, b Work) bool {
	return maps.Equal(a.Configured, b.Configured) && maps.Equal(a.State.Untouched, b.State.Untouched)
}

// reconcileTable compares IPVS services with the kernel and fixes what differs. It covers all of them if whole is true,
// and otherwise only those whose desired state has changed since the last Work.
func (a *Applier) reconcileTable(ctx context.Context, w Work, whole bool) (ipvsctl.Result, error) {
	kernel := ipvsctl.NewReconciler(a.host.IPVS())
	deletable := a.deletable(w)
	if whole {
		began := time.Now()
		defer func() { a.table.readTook = time.Since(began) }()
		return kernel.Reconcile(ctx, w.State.Table, deletable)
	}
	keys := ipvsctl.Changed(a.last.State.Table, w.State.Table)
	if len(keys) == 0 {
		return ipvsctl.Result{}, nil
	}
	return kernel.ReconcileServices(ctx, w.State.Table, keys, deletable)
}

// deletable returns a function that reports whether an IPVS service that isn't desired may be deleted from the kernel.
// The service must be haldir's, and w must not mark it as untouched.
func (a *Applier) deletable(w Work) func(ipvsctl.ServiceKey) bool {
	return func(key ipvsctl.ServiceKey) bool { return a.owned(key) && !w.State.Untouched[key] }
}

// missingSchedulers returns the configured IPVS schedulers that the kernel has no module for, so that a backup can
// report them before a takeover. Where the list of modules isn't available, as in most containers, a missing scheduler
// only shows when a service tries to use it.
func (a *Applier) missingSchedulers(w Work) (missing []string) {
	for _, name := range w.Schedulers {
		if a.schedulers[name] {
			continue
		}
		state, err := a.host.Module("ip_vs_" + name)
		if err == nil && state == netif.ModuleAbsent {
			missing = append(missing, name)
			continue
		}
		a.schedulers[name] = err == nil
	}
	return missing
}

// loadFTPHelper loads the kernel's FTP helper if w needs it. After the first time, it only looks again in a sweep.
func (a *Applier) loadFTPHelper(ctx context.Context, w Work, sweep bool) error {
	switch {
	case !w.FTP:
		return nil
	case a.last.FTP && !sweep:
		return a.applied.FTPErr
	case isInKernel(a.host, config.FTPModule):
		return nil
	}
	if err := a.host.LoadModule(ctx, config.FTPModule); err != nil {
		return fmt.Errorf("%w%s", err, phrase.Remedyf(
			"run modprobe %s (for a container, on its host), and list it in /etc/modules-load.d", config.FTPModule))
	}
	return nil
}

// Owned returns a function that reports whether an IPVS service belongs to haldir, even if the service isn't in the
// kernel yet. It returns nil until the Applier has had any services to manage.
func (a *Applier) Owned() func(ipvsctl.ServiceKey) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.owned
}

// noteDrift reports that ops undid another program's changes to the IPVS table, in the log, the journal and
// Outcome.Drift. It also marks the table as suspect, so that it's compared again.
func (a *Applier) noteDrift(ops []ipvsctl.Op) {
	t := &a.table
	now := time.Now()
	t.suspect = true
	t.drift = Drift{At: now, Times: t.drift.Times + 1, Operations: len(ops)}
	shown := min(maxRepairsShown, len(ops))
	t.drift.Repairs = slicesx.Map(ops[:shown], ipvsctl.Op.String)
	a.record(journal.Event{At: now, Kind: journal.KindDrift, Subject: "ipvs", To: "undone", Detail: summary(ops)})
	a.log.Warn("undid another program's changes to the IPVS table", "operations", len(ops), "first", ops[0].String())
}

// summary describes a non-empty list of IPVS operations by naming the first and counting the rest.
func summary(ops []ipvsctl.Op) string {
	first, others := ops[0], ops[1:]
	return phrase.Join(first.String(), phrase.More(len(others)))
}

// fingerprint is the result of one call to Host.TableFingerprint, which returns a checksum of the IPVS table.
type fingerprint struct {
	sum     uint64
	err     error
	took    time.Duration
	changes int // the value of tableState.changes when the call began
}

func (a *Applier) readFingerprint(ctx context.Context, changes int) fingerprint {
	began := time.Now()
	sum, err := a.host.TableFingerprint(ctx)
	return fingerprint{sum: sum, err: err, took: time.Since(began), changes: changes}
}

// suspicious stores the IPVS table's new checksum, and reports whether another program may have changed the table.
func (t *tableState) suspicious(f fingerprint) bool {
	if !t.asDesired || f.changes != t.changes {
		return false // haldir itself has changed the table in the meantime
	}
	differs := t.fingerprint != 0 && f.sum != t.fingerprint
	// An error may mean that the ip_vs module was unloaded. The comparison will report it.
	if differs || f.err != nil {
		t.suspect = true
	}
	t.fingerprint = f.sum
	return t.suspect
}
