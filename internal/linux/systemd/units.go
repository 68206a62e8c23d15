// Package systemd starts and stops systemd units. All its operations are safe to repeat.
package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// notLoaded is the exit status of systemctl stop for a unit that does not run and that systemd does not know.
const notLoaded = 5

// Systemd runs systemctl, which asks the service manager of the host.
type Systemd struct {
	// Run runs a program: script.RunSafe outside tests.
	Run func(context.Context, script.Command) (script.Result, error)
	// options and env select a different service manager in tests.
	options, env []string
}

// The values of the argument output of systemctl.
const (
	allOutput  = true
	onlyErrors = false
)

// systemctl runs systemctl as root. The result contains only standard error, unless the argument output is true.
func (s Systemd) systemctl(ctx context.Context, output bool, args ...string) (script.Result, error) {
	return s.Run(ctx, script.Command{
		Args:       slices.Concat([]string{"/bin/systemctl"}, s.options, args),
		User:       "root",
		Env:        s.env,
		OnlyErrors: !output,
	})
}

// failure returns err, or an error for an exit status other than 0.
func failure(got script.Result, err error) error {
	if err != nil {
		return err
	}
	if got.Exit == 0 {
		return nil
	}
	if line := script.FirstLine(got.Output); line != "" {
		return errors.New(line)
	}
	return fmt.Errorf("exit status %d", got.Exit)
}

// Start starts units in their order, and waits until they are up. It stops at the first one that fails.
func (s Systemd) Start(ctx context.Context, units []string) error {
	for _, unit := range units {
		got, err := s.systemctl(ctx, onlyErrors, "start", unit)
		if err != nil {
			return fmt.Errorf("starting %s: %w", unit, err)
		}
		if got.Exit != 0 {
			why := cmp.Or(s.loggedError(ctx, unit), script.FirstLine(got.Output), "systemctl does not say why")
			return UnitError{Unit: unit, What: "did not start: " + why}
		}
	}
	return nil
}

// errorLine matches lines of a log that report an error.
var errorLine = lazyregexp.New(`(?i)alert|emerg|fatal|error|fail|cannot`)

// lastLines is how many lines of a unit's log loggedError searches.
const lastLines = 6

// loggedError returns the first error in the last lines of a unit's log, or else the last line. The unit itself knows
// better than systemd why it did not start. The result is empty if the log cannot be read.
func (s Systemd) loggedError(ctx context.Context, unit string) string {
	// The option --lines is of no use here: together with --since it would select the first lines.
	args := []string{"/bin/journalctl", "--quiet", "--reverse", "--output=cat", "--since=-1min", "_SYSTEMD_UNIT=" + unit}
	got, err := s.Run(ctx, script.Command{Args: args, User: "root", Env: s.env})
	if err != nil || got.Exit != 0 {
		return ""
	}
	text := strings.TrimSpace(string(got.Output))
	newestFirst := strings.Split(text, "\n")
	recent := newestFirst[:min(len(newestFirst), lastLines)]
	for _, line := range slices.Backward(recent) { // the oldest first
		if errorLine().MatchString(line) {
			return line
		}
	}
	return newestFirst[0]
}

// Stop stops units in the reverse order, and waits until they are down. It tries all of them.
func (s Systemd) Stop(ctx context.Context, units []string) error {
	args := []string{"stop"}
	// During a shutdown, systemd might make the units wait for haldir, while haldir waits for the units.
	state, _ := s.systemctl(ctx, allOutput, "is-system-running")
	if script.FirstLine(state.Output) == "stopping" {
		args = append(args, "--job-mode=ignore-dependencies")
	}
	var errs []error
	for _, unit := range slices.Backward(units) {
		stopUnit := slices.Concat(args, []string{unit})
		got, err := s.systemctl(ctx, onlyErrors, stopUnit...)
		if got.Exit == notLoaded {
			continue
		}
		if err := failure(got, err); err != nil {
			errs = append(errs, fmt.Errorf("%s did not stop: %w", unit, err))
		}
	}
	return errors.Join(errs...)
}

// Cleanup stops the units of a node whose haldir has crashed, and undoes nft.DropRefusals.
func (s Systemd) Cleanup(ctx context.Context, units []string) error {
	errStop := s.Stop(ctx, units)
	errRules := nft.DropRefusals(nil)
	return errors.Join(errStop, errRules)
}

// States returns the states of units, such as "active", "inactive" or "failed", in their order.
func (s Systemd) States(ctx context.Context, units []string) ([]string, error) {
	args := append([]string{"--property=ActiveState", "--value"}, units...)
	text, err := s.show(ctx, args...)
	if err != nil {
		return nil, err
	}
	states := strings.Fields(text)
	if len(states) != len(units) {
		return nil, fmt.Errorf("cannot ask systemd: %d states of %d units", len(states), len(units))
	}
	return states, nil
}

// show returns properties of units.
func (s Systemd) show(ctx context.Context, args ...string) (string, error) {
	args = append([]string{"show"}, args...)
	got, err := s.systemctl(ctx, allOutput, args...)
	if err := failure(got, err); err != nil {
		return "", fmt.Errorf("cannot ask systemd: %w", err)
	}
	return string(got.Output), nil
}

// WaitsForBoot reports whether a unit isn't running now but is enabled, so that the next boot will start it. It's false
// if systemd doesn't answer, as on a host without systemd.
func (s Systemd) WaitsForBoot(ctx context.Context, unit string) bool {
	text, _ := s.show(ctx, "--property=LoadState,ActiveState,UnitFileState", unit)
	properties := strings.Fields(text)
	has := func(property string) bool { return slices.Contains(properties, property) }
	stopped := has("ActiveState=inactive") || has("ActiveState=failed")
	return stopped && has("UnitFileState=enabled") && !has("LoadState=masked")
}

// Problem explains why a unit cannot follow a virtual router. It returns an empty string if it finds no problem.
func (s Systemd) Problem(ctx context.Context, unit string) string {
	text, err := s.show(ctx, "--property=LoadState,UnitFileState", unit)
	switch {
	case err != nil:
		return err.Error()
	case strings.Contains(text, "LoadState=not-found"):
		return "this host does not have this unit"
	case strings.Contains(text, "LoadState=masked"):
		return "this unit is masked, so it cannot start"
	case strings.Contains(text, "UnitFileState=enabled"):
		return "systemd starts this unit at boot, also if another node is master" +
			phrase.Remedy("systemctl disable "+unit)
	}
	return ""
}
