package clientwatch

import (
	"errors"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/script"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// UnsafePrograms names programs that run although a user other than root can change them. To refuse them would empty a
// pool, or hide the death of a server.
type UnsafePrograms struct {
	Check  error // the first check of the type exec that runs as root
	Script error // the first script of a tracker that does not run as root; the checker refuses the others
}

// programs examines the programs that this node runs. The zero value is ready to use.
type programs struct {
	config          *config.Config
	checks, scripts []healthcheck.Exec // of config, each once
}

// unsafe examines the programs of a configuration.
func (p *programs) unsafe(c *config.Config) UnsafePrograms {
	if c != p.config {
		p.config = c
		checks, scripts := checksOf(c)
		p.checks = distinctPrograms(checks)
		p.scripts = distinctPrograms(scripts)
	}
	isNotRoot := func(user string) bool { return !script.IsRoot(user) }
	return UnsafePrograms{Check: firstUnsafe(p.checks, script.IsRoot), Script: firstUnsafe(p.scripts, isNotRoot)}
}

// firstUnsafe returns an error for the first unsafe program whose user matches.
func firstUnsafe(all []healthcheck.Exec, matches func(user string) bool) error {
	for _, exec := range all {
		if !matches(exec.User) {
			continue
		}
		if err := script.SafeCommand(exec.Command, exec.User); errors.Is(err, script.ErrUnsafe) {
			return err
		}
	}
	return nil
}

// checksOf returns the checks of the type exec that this node runs, and the scripts of its trackers.
func checksOf(c *config.Config) (checks, scripts []config.Check) {
	isExec := func(check config.Check) bool { return check.Type == "exec" }
	for _, s := range c.Services {
		for _, real := range s.Real {
			checks = append(checks, slicesx.Filter(s.ChecksOf(real), isExec)...)
		}
	}
	for _, block := range c.Blocks() {
		if !block.RunsHere() {
			continue
		}
		for _, t := range c.Trackers(block) {
			switch {
			case t.Check == nil:
			case t.Kind == config.TrackScript:
				scripts = append(scripts, *t.Check)
			case isExec(*t.Check):
				checks = append(checks, *t.Check)
			}
		}
	}
	return checks, scripts
}

// distinctPrograms returns the programs of some checks of the type exec, each once.
func distinctPrograms(checks []config.Check) (all []healthcheck.Exec) {
	seen := make(map[healthcheck.Options]bool)
	for _, check := range checks {
		if seen[check.Options] {
			continue
		}
		seen[check.Options] = true
		var exec healthcheck.Exec
		if check.Options.Decode(&exec) == nil { // otherwise the checker refuses it too
			all = append(all, exec)
		}
	}
	return all
}
