// Package units is the driver for the systemd units that run only on the master of a block.
package units

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/internal/daemon/resource"
	"github.com/haldir-lb/haldir/internal/linux/systemd"
)

// checkInterval is how often systemd is asked whether a unit has failed, or runs on a backup.
const checkInterval = 5 * time.Second

// Driver implements resource.Driver.
type Driver struct {
	Systemd systemd.Systemd
	Log     *slog.Logger
}

// Describe implements resource.Driver.
func (*Driver) Describe(block *config.VRRP) (resource.Spec, bool) {
	return resource.Spec{Mode: resource.Exclusive, Name: strings.Join(block.Units, ", "), Checks: true, Interval: checkInterval}, len(block.Units) > 0
}

// Run implements resource.Driver.
func (d *Driver) Run(ctx context.Context, j resource.Job) error {
	switch {
	case j.Action == resource.Check:
		return d.check(ctx, j)
	case j.Goal == resource.Here:
		return d.Systemd.Start(ctx, j.Block.Units)
	}
	return d.Systemd.Stop(ctx, j.Block.Units)
}

func (d *Driver) check(ctx context.Context, j resource.Job) error {
	states, err := d.Systemd.States(ctx, j.Block.Units)
	for i, state := range states {
		if state == "failed" && j.Goal != resource.Away || state == "active" && j.Goal == resource.Away {
			return resource.Lost(j.Block.Units[i] + " is " + state)
		}
	}
	return err
}

// Report implements resource.Driver.
func (d *Driver) Report(j resource.Job, o resource.Outcome) []journal.Event {
	if o.Problem != "" {
		d.Log.Error("units do not follow their virtual router", "router", j.Block.Name, "problem", o.Problem)
	}
	return nil
}

// States returns the state of each unit of a configuration, according to systemd.
func (d *Driver) States(ctx context.Context, c *config.Config) (map[string]string, error) {
	names := Names(c)
	if len(names) == 0 {
		return nil, nil
	}
	states, err := d.Systemd.States(ctx, names)
	all := make(map[string]string, len(states))
	for i, state := range states {
		all[names[i]] = state
	}
	return all, err
}

// OrderShutdown ensures that, when this host shuts down, haldir hands over before systemd stops the units of a configuration. The
// argument dir is systemd's folder for settings until the next reboot. It does not wait for systemd to reload.
func (d *Driver) OrderShutdown(env node.Env, dir string, c *config.Config) {
	changed, err := systemd.OrderShutdown(dir, Names(c))
	if !changed && err == nil {
		return
	}
	env.Go(func() {
		if err == nil {
			if err = d.Systemd.Reload(env.Background); err != nil {
				_, _ = systemd.OrderShutdown(dir, nil) // the next reload or start tries again
			}
		}
		if err != nil {
			d.Log.Error("a shutdown may stop the units of virtual routers before the handover", "error", err)
		}
	})
}

// Names returns the units of all blocks that this node takes part in.
func Names(c *config.Config) (all []string) {
	for i := range c.VRRP {
		if v := &c.VRRP[i]; v.Priority != 0 {
			all = append(all, v.Units...)
		}
	}
	return all
}
