package clientwatch

import (
	"errors"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/script"
)

// programs examines the programs of checks of the type exec. Unlike scripts of trackers and notifications, they run
// even if they are unsafe: a refusal would take the servers out of their pools. The zero value is ready to use.
type programs struct {
	config *config.Config
	checks []healthcheck.Exec // of config, each once
}

// unsafe returns an error for the first program that runs as root, although another user can change it.
func (p *programs) unsafe(c *config.Config) error {
	if c != p.config {
		p.config = c
		p.checks = execChecks(c)
	}
	for _, check := range p.checks {
		if !script.IsRoot(check.User) {
			continue
		}
		if err := script.SafeCommand(check.Command, check.User); errors.Is(err, script.ErrUnsafe) {
			return err
		}
	}
	return nil
}

// execChecks returns the different checks of the type exec that this node runs.
func execChecks(c *config.Config) (all []healthcheck.Exec) {
	seen := make(map[healthcheck.Options]bool)
	add := func(check config.Check) {
		if check.Type != "exec" || seen[check.Options] {
			return
		}
		seen[check.Options] = true
		var exec healthcheck.Exec
		if check.Options.Decode(&exec) == nil { // otherwise the checker refuses it too
			all = append(all, exec)
		}
	}
	for _, s := range c.Services {
		for _, real := range s.Real {
			for _, check := range s.ChecksOf(real) {
				add(check)
			}
		}
	}
	for _, block := range c.Blocks() {
		if block.Priority == 0 {
			continue
		}
		for _, t := range c.Trackers(block) {
			if t.Check != nil && t.Kind != config.TrackScript {
				add(*t.Check)
			}
		}
	}
	return all
}
