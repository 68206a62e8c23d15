package ipvsctl

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// maxRounds limits how often one Reconcile plans again because the table has changed since it was read.
// Other programs may change it, and the kernel's dump may miss an entry if another one is deleted at the
// same time.
const maxRounds = 3

// Reconciler brings the kernel's table to a desired state. It keeps no copy of the table: each call reads
// it again. It must be used by one goroutine at a time.
type Reconciler struct {
	handle Handle
}

// NewReconciler returns a Reconciler that uses h. It never closes h.
func NewReconciler(h Handle) *Reconciler { return &Reconciler{handle: h} }

// Result is the result of Reconcile.
type Result struct {
	Ops    []Op      // the executed operations, in order, including those that failed
	Failed []OpError // the operations that are still necessary, with the cause
	Live   LiveTable // the table after the last operation
}

// Err joins the failures. It returns nil if there are none.
func (r Result) Err() error {
	errs := slicesx.Map(r.Failed, func(f OpError) error { return f })
	return errors.Join(errs...)
}

// Reconcile reads the table, applies the operations of Plan, and reads back what it changed. It returns an error only
// if the table cannot be read; the Result then lists the operations so far. A failed operation does not stop the
// others. It is listed in Result.Failed, and the next Reconcile tries it again.
func (r *Reconciler) Reconcile(ctx context.Context, desired Table, owned func(ServiceKey) bool) (Result, error) {
	return r.reconcile(ctx, desired, owned, r.handle.Read)
}

// ReconcileServices is like Reconcile, but reads and changes only the services with the given keys. The keys and the
// desired table must be sorted.
func (r *Reconciler) ReconcileServices(
	ctx context.Context, desired Table, keys []ServiceKey, owned func(ServiceKey) bool,
) (Result, error) {
	read := func(ctx context.Context) (LiveTable, error) { return r.handle.ReadServices(ctx, keys) }
	return r.reconcile(ctx, desired.Of(keys), owned, read)
}

func (r *Reconciler) reconcile(
	ctx context.Context,
	desired Table,
	owned func(ServiceKey) bool,
	read func(context.Context) (LiveTable, error),
) (Result, error) {
	desired = desired.Canonical()
	live, err := read(ctx)
	if err != nil {
		return Result{}, fmt.Errorf("reading the ipvs table: %w", err)
	}
	var result Result
	todo := plan(desired, live, owned)
	for round := 1; len(todo) > 0; round++ {
		last := attempt{ops: todo}
		last.errs = r.handle.Apply(ctx, todo)
		result.Ops = append(result.Ops, todo...)
		if live, err = r.readBack(ctx, desired, live, last, read); err != nil {
			return result, fmt.Errorf("reading the ipvs table back: %w", err)
		}
		remaining := plan(desired, live, owned)
		result.Failed = last.failures(remaining, live)
		if round == maxRounds || !last.needsReplan() {
			break
		}
		todo = remaining
	}
	result.Live = live
	return result, nil
}

// attempt records one call of Handle.Apply.
type attempt struct {
	ops  []Op
	errs []error // one for each operation, or nil if all have succeeded
}

// readBack returns the table after an attempt. It normally reads only the changed services. It reads the whole
// table if most services were changed, or if another program has changed the table.
func (r *Reconciler) readBack(
	ctx context.Context,
	desired Table,
	before LiveTable,
	last attempt,
	read func(context.Context) (LiveTable, error),
) (live LiveTable, err error) {
	keys := changedKeys(last.ops)
	mostChanged := 2*len(keys) > len(before)
	if last.needsReplan() || mostChanged {
		if live, err = read(ctx); err != nil {
			return nil, err
		}
		keys = missingKeys(desired, live)
	} else {
		live = slicesx.Filter(before, func(s LiveService) bool {
			_, changed := slices.BinarySearchFunc(keys, s.Key, ServiceKey.Compare)
			return !changed
		})
	}
	if len(keys) == 0 {
		return live, nil
	}
	reread, err := r.handle.ReadServices(ctx, keys)
	if err != nil {
		return nil, err
	}
	live = append(live, reread...)
	slices.SortFunc(live, compareLiveServices)
	return live, nil
}

// missingKeys returns the keys of the desired services that a list lacks. These services might still exist. The kernel
// lists services in parts, and resumes by position in a hash table that all network namespaces share. So while a
// container deletes its services, any listing might skip some of our services.
func missingKeys(desired Table, listed LiveTable) (keys []ServiceKey) {
	for want, got := range servicePairs(desired, listed) {
		if got == nil {
			keys = append(keys, want.Key)
		}
	}
	return keys
}

// changedKeys returns the sorted keys of the services that the operations change.
func changedKeys(ops []Op) []ServiceKey {
	keys := slicesx.Map(ops, func(op Op) ServiceKey { return op.Service.Key })
	slices.SortFunc(keys, ServiceKey.Compare)
	return slices.Compact(keys)
}

// needsReplan reports whether an error shows that the table has changed since it was read, or that an answer of
// the kernel was lost. It ignores destinations that failed only because their service was not added.
func (a attempt) needsReplan() bool {
	failedServices := make(map[ServiceKey]bool)
	for i, err := range a.errs {
		op := &a.ops[i]
		if err != nil && !op.Kind.OnDest() {
			failedServices[op.Service.Key] = true
		}
	}
	for i, err := range a.errs {
		switch {
		case errors.Is(err, ErrExist), errors.Is(err, ErrNoDest), errors.Is(err, ErrOutcomeUnknown):
			return true
		case errors.Is(err, ErrNoService):
			op := &a.ops[i]
			ofFailedService := op.Kind.OnDest() && failedServices[op.Service.Key]
			if !ofFailedService {
				return true
			}
		}
	}
	return false
}

// failures returns an OpError for each remaining operation, that is, for each one that is still necessary. The causes
// come from the attempt. The argument live is the table after the attempt.
func (a attempt) failures(remaining []Op, live LiveTable) []OpError {
	if len(remaining) == 0 {
		return nil
	}
	type object struct {
		service ServiceKey
		dest    DestKey
	}
	objectOf := func(op Op) object {
		if op.Kind.OnDest() {
			return object{service: op.Service.Key, dest: op.Dest.Key}
		}
		return object{service: op.Service.Key}
	}

	causes := make(map[object]error)
	for i, err := range a.errs {
		if err != nil {
			causes[objectOf(a.ops[i])] = err
		}
	}

	failed := make([]OpError, len(remaining))
	for i, op := range remaining {
		err := causes[objectOf(op)]
		serviceErr := causes[object{service: op.Service.Key}]
		lacksService := op.Kind == AddDest && errors.Is(err, ErrNoService)
		if lacksService && serviceErr != nil {
			err = fmt.Errorf("its service was not added: %w", serviceErr)
		}
		if err == nil {
			err = notTakenError(op, live)
		}
		failed[i] = OpError{Op: op, Err: err}
	}
	return failed
}

// notTakenError returns the error of an operation that the kernel has not executed, although it reported success.
func notTakenError(op Op, live LiveTable) error {
	service, _ := live.Find(op.Service.Key)
	otherTunnel := func(d LiveDest) bool {
		return d.Key == op.Dest.Key && d.Tunnel != op.Dest.Tunnel
	}
	if slices.ContainsFunc(service.Dests, otherTunnel) {
		return fmt.Errorf("%w: %v%s",
			ErrNoTunnel, op.Dest.Tunnel.Type, phrase.Remedy("ipip without a checksum, or Linux 5.3 or newer"))
	}
	return ErrNotTaken
}
