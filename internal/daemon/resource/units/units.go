// Package units is the driver for the systemd units that run only on the master of a block.
package units

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/resource"
	"github.com/haldir-lb/haldir/internal/linux/systemd"
)

const (
	// checkInterval is how often systemd is asked whether a unit has failed, or runs on a backup.
	checkInterval = 5 * time.Second
	// probation is how long a unit must run before its start counts as a success.
	probation = 10 * time.Second
)

// Driver implements resource.Driver.
type Driver struct {
	Systemd systemd.Watch
	Log     *slog.Logger
}

// Describe implements resource.Driver.
func (*Driver) Describe(block *config.VRRP) (resource.Spec, bool) {
	spec := resource.Spec{
		Mode:      resource.Exclusive,
		Name:      strings.Join(block.Units, ", "),
		Checks:    true,
		Interval:  checkInterval,
		Probation: probation,
	}
	return spec, len(block.Units) > 0
}

// Leftover implements resource.Driver.
func (*Driver) Leftover(old config.VRRP, next *config.Config) (config.VRRP, bool) {
	old.Units = desired.RemovedUnits(old, next)
	return old, len(old.Units) > 0
}

// Run implements resource.Driver.
func (d *Driver) Run(ctx context.Context, j resource.Job) error {
	units := j.Block.Units
	switch {
	case j.Action == resource.Apply && j.Goal == resource.Here:
		err := d.Systemd.Start(ctx, units)
		if failure, ofUnit := errors.AsType[systemd.UnitError](err); ofUnit {
			return resource.Fault{Err: err, Part: failure.Unit}
		}
		return err
	case j.Action == resource.Apply:
		return d.Systemd.Stop(ctx, units)
	case j.Goal == resource.Away: // check that no unit runs
		states, err := d.Systemd.States(ctx, units)
		if err != nil {
			return err
		}
		if i := slices.Index(states, "active"); i >= 0 {
			return resource.Lost(units[i] + " is active")
		}
		return nil
	}

	// Check that all units run.
	err := d.Systemd.Check(ctx, units, j.Fresh)
	failure, ofUnit := errors.AsType[systemd.UnitError](err)
	switch {
	case !ofUnit:
		return err
	case failure.Stopped:
		return resource.Fault{Err: err, Part: failure.Unit, Stopped: true}
	default:
		return resource.Fault{Err: resource.Lost(failure.Error()), Part: failure.Unit}
	}
}

// Report implements resource.Driver.
func (d *Driver) Report(j resource.Job, o resource.Outcome) []journal.Event {
	if o.Lost != nil && j.Goal == resource.Away {
		d.Log.Warn("stopping a unit, because this node is not master", "router", j.Block.Name, "found", o.Lost)
	}
	if o.Problem != "" && !o.Repeated {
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

// OrderShutdown ensures that, when this host shuts down, haldir hands over before systemd stops the units of a
// configuration. The argument dir is systemd's folder for settings until the next reboot. It does not wait for
// systemd to reload.
func (d *Driver) OrderShutdown(env nodeview.Env, dir string, c *config.Config) {
	changed, err := systemd.OrderShutdown(dir, Names(c))
	if !changed && err == nil {
		return
	}
	env.Go(func() {
		if err == nil {
			err = d.reloadOrUndoOrder(env.Background, dir)
		}
		if err != nil {
			d.Log.Error("a shutdown may stop the units of virtual routers before the handover", "error", err)
		}
	})
}

// reloadOrUndoOrder makes systemd read the order of the shutdown. If that fails, it removes the order from dir, so that
// the next reload or start tries again.
func (d *Driver) reloadOrUndoOrder(ctx context.Context, dir string) error {
	err := d.Systemd.Reload(ctx)
	if err != nil {
		_, _ = systemd.OrderShutdown(dir, nil)
	}
	return err
}

// Names returns the units of all blocks that this node takes part in.
func Names(c *config.Config) (all []string) {
	for i := range c.VRRP {
		if v := &c.VRRP[i]; v.RunsHere() {
			all = append(all, v.Units...)
		}
	}
	return all
}
