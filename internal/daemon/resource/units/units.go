// Package units is the resource.Driver for the units setting, which lists systemd units that run only on the master of
// a [[vrrp]] block.
//
// All of a block's units together form one exclusive resource. Package resource decides when they start and stop, and
// this package asks systemd to do it. It also polls systemd to notice a unit that has failed on the master or is
// running on a backup.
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
	// checkInterval is how often haldir asks systemd whether a unit has failed on the master or is running on a backup.
	checkInterval = 5 * time.Second
	// probation is how long a unit must run before its start counts as a success.
	probation = 10 * time.Second
)

// Driver is the resource.Driver that starts, stops and monitors systemd units.
type Driver struct {
	Systemd systemd.Watch
	Log     *slog.Logger
}

// Describe implements resource.Driver. All of a block's units count as one exclusive resource.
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

// Leftover implements resource.Driver. It returns old with only the units that none of this node's blocks have in next.
func (*Driver) Leftover(old config.VRRP, next *config.Config) (config.VRRP, bool) {
	old.Units = desired.RemovedUnits(old, next)
	return old, len(old.Units) > 0
}

// Run implements resource.Driver. It starts, stops or checks the job's units. If a check finds a unit that an operator
// has stopped, the error isn't a resource.Lost, so haldir reports the unit but doesn't restart it.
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

// Report implements resource.Driver. It logs new problems and units found running on a backup, and returns no journal
// events.
func (d *Driver) Report(j resource.Job, o resource.Outcome) []journal.Event {
	if o.Lost != nil && j.Goal == resource.Away {
		d.Log.Warn("stopping a unit, because this node is not master", "router", j.Block.Name, "found", o.Lost)
	}
	if o.Problem != "" && !o.Repeated {
		d.Log.Error("units do not follow their virtual router", "router", j.Block.Name, "problem", o.Problem)
	}
	return nil
}

// States asks systemd for the state of each unit that the config assigns to this node, such as "active". The result is
// keyed by unit name.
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

// OrderShutdown sets up systemd so that, when the host shuts down, haldir hands over before the config's units are
// stopped. dir is systemd's directory for runtime settings, which last until the next reboot. If systemd has to reload,
// that happens in the background.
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

// reloadOrUndoOrder reloads systemd so that it picks up the shutdown ordering in dir. If that fails, it removes the
// ordering again, so that haldir's next reload or start retries.
func (d *Driver) reloadOrUndoOrder(ctx context.Context, dir string) error {
	err := d.Systemd.Reload(ctx)
	if err != nil {
		_, _ = systemd.OrderShutdown(dir, nil)
	}
	return err
}

// Names returns the systemd units of all the [[vrrp]] blocks that this node takes part in.
func Names(c *config.Config) (all []string) {
	for i := range c.VRRP {
		if v := &c.VRRP[i]; v.RunsHere() {
			all = append(all, v.Units...)
		}
	}
	return all
}
