package apply

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// DriftEvery is how often the fingerprint of the IPVS table is read. Reading it is much cheaper
	// than comparing the table.
	DriftEvery = time.Second
	// costShare limits periodic work to 1/costShare of the time.
	costShare = 50
	// maxRepairsShown limits how many repairs a status shows.
	maxRepairsShown = 10
)

// Drift describes changes of the IPVS table that another program made and haldir undid.
type Drift struct {
	At    time.Time // of the last repair; zero if there was none since the start
	Times int       // number of repairs since the start
	// Repairs lists the first few operations of the last repair. Operations counts all operations of that repair.
	Repairs    []string
	Operations int
}

// tableState is what the Applier knows about the kernel's IPVS table. It is not a copy of the table:
// a service is read again before it is changed, and each sweep reads them all.
type tableState struct {
	asDesired bool // the last application left the table in its desired state; false without services
	changes   int  // number of operations since the start
	// suspect is true if another program may have changed the table since it was last
	// read. It stays true after a repair, until a comparison finds nothing to repair,
	// because that program may still be at work.
	suspect bool
	// differs is true if a slice of a sweep was not as desired, or could not be read.
	differs     bool
	sweep       tableSweep
	fingerprint uint64        // as last read; zero if haldir has changed the table since
	readTook    time.Duration // duration of the last comparison of the whole table
	drift       Drift
}

// setTable brings the IPVS table to its desired state. It compares the whole table with the kernel
// if necessary, else only the services whose desired state has changed.
func (a *Applier) setTable(ctx context.Context, w Work, sweep bool) (ipvsctl.Result, error) {
	t := &a.table
	recorded := a.services.current
	wasAsDesired := a.table.asDesired
	t.asDesired = false
	if len(w.Configured) == 0 && len(recorded) == 0 {
		t.suspect = false
		t.fingerprint = 0
		t.sweep = tableSweep{}
		return ipvsctl.Result{}, nil // without services, the kernel need not have ip_vs
	}
	// If this fails, continue: the record is for a later process, and clients need the table.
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

// managesSameServices reports whether the Applier may change the same IPVS services for both a and b.
func managesSameServices(a, b Work) bool {
	return maps.Equal(a.Configured, b.Configured) && maps.Equal(a.State.Untouched, b.State.Untouched)
}

// reconcileTable compares either the whole table or only the changed services with the kernel, and fixes what differs.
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

// deletable returns a function that reports whether a service may be deleted if it is not desired.
func (a *Applier) deletable(w Work) func(ipvsctl.ServiceKey) bool {
	return func(key ipvsctl.ServiceKey) bool { return a.owned(key) && !w.State.Untouched[key] }
}

// missingSchedulers returns the configured schedulers that the kernel cannot load, so that a backup can report them
// before a takeover. If the kernel has no list of modules, as in most containers, only an attempt to use a scheduler
// shows that it is missing.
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

// Owned returns a function that reports whether an IPVS service belongs to haldir, even if it is not
// loaded yet. Owned returns nil before the first application.
func (a *Applier) Owned() func(ipvsctl.ServiceKey) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.owned
}

// noteDrift records operations that undid changes of another program.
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

// summary returns the first operation, and counts the others.
func summary(ops []ipvsctl.Op) string {
	first, others := ops[0], ops[1:]
	return phrase.Join(first.String(), phrase.More(len(others)))
}

// fingerprint is the result of reading the fingerprint of the IPVS table.
type fingerprint struct {
	sum     uint64
	err     error
	took    time.Duration
	changes int // tableState.changes when the reading began
}

func (a *Applier) readFingerprint(ctx context.Context, changes int) fingerprint {
	began := time.Now()
	sum, err := a.host.TableFingerprint(ctx)
	return fingerprint{sum: sum, err: err, took: time.Since(began), changes: changes}
}

// suspicious records a new fingerprint, and reports whether another program may have changed the table.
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
