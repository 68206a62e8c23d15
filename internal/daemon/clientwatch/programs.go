package clientwatch

import (
	"errors"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// UnsafePrograms reports the check and tracker programs that haldir runs even though a user other than root can modify
// them. Refusing to run them would empty a pool or hide a server's death. Each field is nil if there's no such program.
type UnsafePrograms struct {
	Check  error // the first unsafe exec check whose user is root; the checker runs it as nobody
	Script error // the first unsafe tracker script that doesn't run as root; the checker refuses those that do
}

// programs finds the exec checks and tracker scripts whose files have unsafe permissions. It caches the list of
// programs for each config. The zero value is ready to use.
type programs struct {
	config          *config.Config
	checks, scripts []healthcheck.Exec // the programs in config, without duplicates
}

// unsafe checks who can modify the exec checks and tracker scripts in a config, and returns the first unsafe one of
// each kind.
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

// firstUnsafe returns an error for the first program that has unsafe permissions, or nil. It only looks at programs
// that run as a user for whom matches returns true.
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

// checksOf returns the exec checks that this node runs, for real servers and trackers, and separately its script
// trackers.
func checksOf(c *config.Config) (checks, scripts []config.Check) {
	isExec := func(check config.Check) bool { return check.Type == "exec" }
	for _, s := range c.Services {
		for _, real := range s.Real {
			checks = append(checks, slicesx.Filter(s.ChecksOf(real), isExec)...)
		}
	}
	for block := range c.OnePerGroup(c.Blocks()) {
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

// distinctPrograms decodes the program that each exec check runs, skipping duplicates.
func distinctPrograms(checks []config.Check) (all []healthcheck.Exec) {
	seen := make(map[healthcheck.Options]bool)
	for _, check := range checks {
		if seen[check.Options] {
			continue
		}
		seen[check.Options] = true
		var exec healthcheck.Exec
		if check.Options.Decode(&exec) == nil { // if it can't be decoded, the checker won't run it either
			all = append(all, exec)
		}
	}
	return all
}
