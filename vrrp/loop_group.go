package vrrp

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// group is a sync group as the loop sees it: the routers that have the same RouterConfig.Group, sorted by name. The
// first one leads.
type group struct {
	routers   []*router
	syncGroup *SyncGroup // made of the routers that already have a Machine
}

// regroup rebuilds the sync groups from the routers' configs, leaving out routers that are being removed. The routers
// keep their state.
func (l *loop) regroup() {
	clear(l.groups)
	for _, name := range slices.Sorted(maps.Keys(l.routers)) {
		r := l.routers[name]
		r.group = nil
		if r.removing || r.cfg.Group == "" {
			continue
		}
		if l.groups[r.cfg.Group] == nil {
			l.groups[r.cfg.Group] = new(group)
		}
		r.group = l.groups[r.cfg.Group]
		r.group.routers = append(r.group.routers, r)
	}
	for _, g := range l.groups {
		g.bind()
	}
}

// releaseWaiting runs after the sync groups have been rebuilt. It allows backups to take over if they were only waiting
// for a router that's no longer in the same group.
func (l *loop) releaseWaiting(now time.Time) {
	for _, r := range l.routers {
		if r.machine == nil {
			continue
		}
		leftGroup := r.group == nil && r.machine.leader != nil
		switch {
		case leftGroup:
			r.machine.leaveGroup(now)
			l.schedule(r)
		case r.group != nil && r.machine.asBackup.ready:
			l.moveGroup(now, r, Backup)
		}
	}
}

// bind rebuilds g.syncGroup from the members that already have a Machine.
func (g *group) bind() {
	var machines []*Machine
	for _, r := range g.routers {
		if r.machine != nil {
			machines = append(machines, r.machine)
		}
	}
	g.syncGroup = NewSyncGroup(machines...)
}

// canRun reports whether a router may take part in the election: its config is valid, it's eligible, and its link is
// usable.
func (r *router) canRun() bool {
	return r.configProblem == "" && r.cfg.Ineligible == "" && r.usable
}

// obstacle returns the first member that cannot run, or nil. Such a member keeps the other members in Init.
func (g *group) obstacle() *router {
	first, _ := slicesx.Find(g.routers, func(r *router) bool { return !r.canRun() })
	return first
}

// problemOf returns why a member cannot start or take over because of another member of the
// group; empty if the group is not the reason.
func (g *group) problemOf(r *router) string {
	other := g.obstacle()
	eligible := r.cfg.Ineligible == ""
	waitsForOther := eligible && other != nil && other != r
	if waitsForOther && r.state() == Init {
		problem := cmp.Or(other.ownProblem(), string(other.cfg.Ineligible), "it cannot run")
		return "waits for " + other.cfg.Name + " of the same group: " + problem
	}
	ready := r.machine != nil && r.machine.asBackup.ready
	if ready && !g.syncGroup.ready() {
		return "hears no master, while another member of the group hears one"
	}
	return ""
}

// startGroup starts the members of r's sync group, provided that all of them can run and none is still handing over. r
// starts with the given reason, and the others with ReasonGroupFit.
func (l *loop) startGroup(now time.Time, r *router, reason Reason) {
	g := r.group
	for _, m := range g.routers {
		if !m.usable && m.link != nil {
			m.usable = m.isUsable()
		}
		if m.state() == Leaving {
			return
		}
	}
	if other := g.obstacle(); other != nil {
		l.reportGroupObstacle(now, other)
		return
	}

	for _, m := range g.routers {
		l.makeMachine(now, m)
	}
	for _, m := range g.routers {
		switch {
		case m.state() != Init: // already running
		case m == r:
			l.startMachine(now, m, reason)
		default:
			l.startMachine(now, m, ReasonGroupFit)
		}
	}
}

// reportGroupObstacle reports ReasonGroupFault for the members of a sync group that have never started, because the
// member other can't run. It reports nothing if other is only waiting for its first check.
func (l *loop) reportGroupObstacle(now time.Time, other *router) {
	ruledOut := other.cfg.Ineligible != "" && other.cfg.Ineligible != ReasonWaiting
	if other.obstacle == "" && !ruledOut {
		return
	}
	for _, m := range other.group.routers {
		if m != other && m.obstacle == "" {
			l.reportObstacle(now, m, ReasonGroupFault)
		}
	}
}

// restartGroups tries to start each sync group that has a member in Init, since it may have been waiting for a handover
// to end.
func (l *loop) restartGroups(now time.Time) {
	inInit := func(r *router) bool { return r.state() == Init }
	for _, name := range slices.Sorted(maps.Keys(l.groups)) {
		members := l.groups[name].routers
		if r, found := slicesx.Find(members, inInit); found {
			l.startGroup(now, r, ReasonGroupFit)
		}
	}
}

// moveGroup makes the rest of r's sync group follow r, which was in the state from before its last event; see
// SyncGroup.Moves.
func (l *loop) moveGroup(now time.Time, r *router, from State) {
	g := r.group
	for _, move := range g.syncGroup.Moves(r.machine, from) {
		for _, other := range g.routers {
			if other.machine == move.Member {
				l.step(now, other, move.Event)
			}
		}
	}
}
