package systemd

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// UnitError is the error about a unit that does not run.
type UnitError struct {
	Unit string
	// Stopped is true if an operator has probably stopped the unit. Otherwise it has failed, and should be started again.
	Stopped bool
	What    string // follows the name of the unit in a sentence
}

func (e UnitError) Error() string { return e.Unit + " " + e.What }

// Watch finds out whether units keep running. A successful start proves little: a unit of the type simple counts as
// started once its process exists, and one whose condition is not met counts as started without one. Watch is safe
// for concurrent use.
type Watch struct {
	Systemd

	mu       sync.Mutex
	restarts map[string]int // how often systemd had restarted each unit at the last check
	daemons  []string       // the forking units that were ever found with a process
	exited   []string       // the daemons that Check has found active without a process
}

// Start is like Systemd.Start, but first stops the units that Check has found active without a process. systemd would
// not start them again.
func (w *Watch) Start(ctx context.Context, units []string) error {
	w.mu.Lock()
	listed := func(unit string) bool { return slices.Contains(units, unit) }
	exited := slicesx.Filter(w.exited, listed)
	w.exited = slices.DeleteFunc(w.exited, listed)
	w.mu.Unlock()
	if len(exited) > 0 {
		if err := w.Stop(ctx, exited); err != nil {
			return err
		}
	}
	for _, unit := range units {
		if err := w.Systemd.Start(ctx, []string{unit}); err != nil {
			return err
		}
		// A daemon may die before the first check. If systemd does not answer, that check reports it.
		_, _ = w.observe(ctx, unit)
	}
	return nil
}

// observe returns the properties of a unit, and records whether it has a daemon.
func (w *Watch) observe(ctx context.Context, unit string) (map[string]string, error) {
	text, err := w.show(ctx, "--property=SubState,NRestarts,Type,RemainAfterExit", unit)
	if err != nil {
		return nil, err
	}
	props := properties(text)
	if props["Type"] == "forking" && props["SubState"] == "running" {
		w.mu.Lock()
		w.daemons = slicesx.Include(w.daemons, unit)
		w.mu.Unlock()
	}
	return props, nil
}

// lostDaemon reports whether a unit is active without the process that it once had. systemd shows the same state for
// an init script whose daemon has died, and for one that only configures something.
func (w *Watch) lostDaemon(unit string, props map[string]string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	exited := props["Type"] == "forking" && props["SubState"] == "exited"
	return exited && slices.Contains(w.daemons, unit)
}

// Check returns a UnitError if a unit does not run, or if systemd has restarted it since the last check or is about
// to. An inactive unit counts as failed if justStarted is true, and otherwise as stopped.
func (w *Watch) Check(ctx context.Context, units []string, justStarted bool) error {
	states, err := w.States(ctx, units)
	if err != nil {
		return err
	}
	for i, unit := range units {
		props, err := w.observe(ctx, unit)
		if err != nil {
			return err
		}
		restarted := w.recordRestarts(unit, props["NRestarts"])
		oneshot := props["Type"] == "oneshot"
		meantToEnd := oneshot && props["RemainAfterExit"] != "yes"
		stoppedUnexpectedly := states[i] == "inactive" && !meantToEnd
		switch {
		case states[i] == "failed":
			return w.failure(ctx, unit, "has failed")
		case restarted, props["SubState"] == "auto-restart":
			return w.failure(ctx, unit, "ended and was restarted by systemd")
		case w.lostDaemon(unit, props):
			w.mu.Lock()
			w.exited = slicesx.Include(w.exited, unit)
			w.mu.Unlock()
			return w.failure(ctx, unit, "ended, although systemd calls it active")
		case stoppedUnexpectedly && justStarted:
			return w.failure(ctx, unit, "ended at once, or has a condition that is not met")
		case stoppedUnexpectedly:
			return UnitError{Unit: unit, Stopped: true, What: "was stopped"}
		}
	}
	return nil
}

// failure returns the error of a unit that has failed, with the error from its log.
func (w *Watch) failure(ctx context.Context, unit, what string) UnitError {
	text := what + ": " + w.loggedError(ctx, unit)
	return UnitError{Unit: unit, What: strings.TrimSuffix(text, ": ")} // the logged error may be empty
}

// recordRestarts records the counter of a unit's restarts, and reports whether it has grown. Only services have one.
func (w *Watch) recordRestarts(unit, counter string) (grown bool) {
	now, _ := strconv.Atoi(counter)
	w.mu.Lock()
	defer w.mu.Unlock()
	before, known := w.restarts[unit]
	if w.restarts == nil {
		w.restarts = make(map[string]int)
	}
	w.restarts[unit] = now
	return known && now > before
}

// properties reads the output of systemctl show.
func properties(text string) map[string]string {
	all := make(map[string]string)
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		all[name] = value
	}
	return all
}
