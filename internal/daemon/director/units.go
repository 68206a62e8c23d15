package director

import (
	"context"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/follow"
	"github.com/haldir-lb/haldir/internal/linux/systemd"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/vrrp"
)

// unitsEvery is how often haldir asks systemd whether a unit has failed, or runs on a backup.
const unitsEvery = 5 * time.Second

// unitSet is the set of systemd units that run only on the master of a [[vrrp]] block. The units stop while the master
// still has the addresses: before a handover, and before an ineligible master resigns. So a better backup does not
// preempt a master with units. Instead it reports that it wants the role, and the master hands over.
type unitSet struct {
	follower
	// leaving is set during a planned handover.
	leaving bool
	// resigns is when a master that is no longer eligible resigns, even if the units have not stopped; zero if it is
	// eligible.
	resigns time.Time
	// offered is when this master last offered its role to a better node; zero if it did not.
	offered time.Time
	// outranks is the time since which this backup has had a higher priority than the master; zero otherwise.
	outranks time.Time
	// relieves is the time since which this node has been ready to replace a master of last resort; zero otherwise.
	relieves time.Time
	// wanted is set on a backup that would preempt the master now.
	wanted bool
	// failing is the time since which the units have been failing to start on this master; zero otherwise.
	failing time.Time
	// gaveUp is set when this node has offered its role because the units failed to start. It stays set until the units
	// start here, so that the role does not move back and forth if they start nowhere.
	gaveUp bool
}

// stopped reports whether none of the units runs here.
func (u *unitSet) stopped() bool { return u.Goal() == follow.Away && !u.Since.IsZero() }

// state returns the state for the other directors.
func (u *unitSet) state() string {
	switch {
	case u == nil:
		return ""
	case !u.stopped():
		return peer.Here
	case u.wanted:
		return peer.Wanted
	}
	return peer.Away
}

// configureUnits replaces the unit sets after a change of the configuration. Units that are no longer configured keep
// running or stay stopped.
func (d *Director) configureUnits() {
	next := make(map[string]*unitSet)
	for _, v := range d.config.VRRP {
		if len(v.Units) == 0 || v.Priority == 0 {
			continue
		}
		u := d.units[v.Name]
		if u == nil || !slices.Equal(u.block.Units, v.Units) {
			u = &unitSet{follower: follower{Task: follow.Task{Checks: true, Removes: true, Every: unitsEvery}}}
		}
		u.block = v
		next[v.Name] = u
	}
	for name, u := range d.units {
		if next[name] != u && u.Running != follow.None {
			u.stop()
		}
	}
	d.units = next
	d.orderShutdown()
}

// orderShutdown ensures that, when this host shuts down, haldir hands over before systemd stops the units. It does not
// wait for systemd to reload.
func (d *Director) orderShutdown() {
	changed, err := systemd.OrderShutdown(d.UnitDir, unitNames(d.config))
	if !changed && err == nil {
		return
	}
	d.parts.Go(func() {
		if err == nil {
			if err = (systemd.Systemd{Run: d.RunProgram}).Reload(d.background); err != nil {
				_, _ = systemd.OrderShutdown(d.UnitDir, nil) // the next reload or start tries again
			}
		}
		if err != nil {
			d.Log.Error("a shutdown may stop the units of virtual routers before the handover", "error", err)
		}
	})
}

// unitNames returns the units of all blocks that this node takes part in.
func unitNames(c *config.Config) (all []string) {
	for i := range c.VRRP {
		if v := &c.VRRP[i]; v.Priority != 0 {
			all = append(all, v.Units...)
		}
	}
	return all
}

// followWithUnits starts the units once this node is master and has the addresses. It stops them if this node is not
// master.
func (d *Director) followWithUnits(now time.Time) {
	for name, u := range d.units {
		role := d.roleOf(&u.block)
		d.watchMaster(u, role, now)
		goal := d.goalOfUnits(u, role, now)
		if u.Set(goal, now) {
			u.stop()
		}
		u.failing = since(u.failing, goal == follow.Here && !u.Reached() && u.Problem != "", now)
		u.gaveUp = u.gaveUp && !u.Reached()
		names := u.block.Units
		d.act(&u.follower, now, func(ctx context.Context, action follow.Action) (string, bool) {
			return d.runUnits(ctx, names, action, goal)
		}, func(follow.Task, bool) {
			if u.Problem != "" {
				d.Log.Error("units do not follow their virtual router", "router", name, "problem", u.Problem)
			}
			d.roles.advance(time.Now()) // the addresses may have waited for these units
		})
	}
	d.followWithRefusals()
	if len(d.units) > 0 {
		for _, r := range d.routers() {
			d.sendStanding(&r) // a master may have stopped its units, and can resign
		}
	}
}

// goalOfUnits returns whether units have to run here.
func (d *Director) goalOfUnits(u *unitSet, role desired.Role, now time.Time) follow.Goal {
	block := u.block.Name
	resigns := role.State == vrrp.Master && d.hasToResign(block)
	u.resigns = since(u.resigns, resigns, now.Add(desired.MoveBound))
	d.followAgain(u.resigns, now)
	// Wait until the units have stopped on the previous master, unless it is dead and cannot report that.
	early := !d.arrived(block) || d.roles.moves[block].runs && role.Reason != vrrp.ReasonMasterDown
	switch {
	case role.State == vrrp.Master && !u.leaving && !resigns && (u.Goal() != follow.Away || !early):
		return follow.Here
	case u.Goal() >= follow.Here && role.Reason == vrrp.ReasonStalled && role.Release.Pending:
		return follow.Kept // without another master, this node has the role again in a moment
	}
	return follow.Away
}

// hasToResign reports whether the trackers or an operator ask this node to give up a block.
func (d *Director) hasToResign(block string) bool {
	return slices.ContainsFunc(d.index().byBlock[block], func(name string) bool {
		with := d.index().groups[d.index().router(name).Group]
		return d.barred(name) != "" || slices.ContainsFunc(with, func(other string) bool { return d.barred(other) != "" })
	})
}

// stopsUnits reports whether a master has to keep its role for now, because units are stopping.
func (d *Director) stopsUnits(router string) bool {
	v := d.index().router(router)
	if v == nil || d.roles.of[router].State != vrrp.Master {
		return false
	}
	return slices.ContainsFunc(movingWith(d, d.units, *v), func(u *unitSet) bool {
		return !u.stopped() && (u.resigns.IsZero() || time.Now().Before(u.resigns))
	})
}

// watchMaster finds out whether this node would preempt the master of a block if the block had no units.
func (d *Director) watchMaster(u *unitSet, role desired.Role, now time.Time) {
	if role.State != vrrp.Master {
		u.offered = time.Time{}
	}
	name, master := config.RouterName(u.block.Name, u.block.Six()), d.roles.moves[u.block.Name]
	i := slices.IndexFunc(d.index().own, func(r vrrp.RouterConfig) bool { return r.Name == name })
	outranks := i >= 0 && master.runs && master.master != 0 && d.tracking.priorities[name].Priority > master.master
	relieves := outranks && role.State != vrrp.Init && d.index().own[i].LastResort && master.master == vrrp.LastResort
	u.relieves = since(u.relieves, relieves, now)
	u.outranks = since(u.outranks, outranks && role.State == vrrp.Backup && (!role.Ceded || relieves), now)
	if u.outranks.IsZero() {
		u.wanted = false
		return
	}
	own := &d.index().own[i]
	preempts := u.outranks.Add(own.PreemptDelay)
	u.wanted = relieves || own.Preempt && !now.Before(preempts)
	d.followAgain(preempts, now)
}

// runUnits starts, stops or checks units.
func (d *Director) runUnits(ctx context.Context, names []string, action follow.Action, goal follow.Goal) (problem string, lost bool) {
	systemd := systemd.Systemd{Run: d.RunProgram}
	if goal == follow.Away || action == follow.Check {
		// Wait until the kernel drops the refusals. This also restores rules that another program has removed.
		_, _ = d.refusals.changes.wait(ctx, settleBound) // the units matter more
	}
	var err error
	switch {
	case action == follow.Apply && goal == follow.Here:
		err = systemd.Start(ctx, names)
	case action == follow.Apply:
		err = systemd.Stop(ctx, names)
	default:
		var states []string
		states, err = systemd.States(ctx, names)
		lost = slices.ContainsFunc(states, func(state string) bool {
			return state == "failed" && goal != follow.Away || state == "active" && goal == follow.Away
		})
	}
	if err != nil {
		return safetext.Line(err.Error(), peer.MaxReason), false
	}
	return "", lost
}

// unitStates returns the current states of the named units, according to systemd.
func (d *Director) unitStates(ctx context.Context, names []string) (map[string]string, error) {
	if len(names) == 0 {
		return nil, nil
	}
	states, err := systemd.Systemd{Run: d.RunProgram}.States(ctx, names)
	all := make(map[string]string, len(states))
	for i, state := range states {
		all[names[i]] = state
	}
	return all, err
}
