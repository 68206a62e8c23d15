package vrrp

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// group holds the routers with the same RouterConfig.Group. The first one leads.
type group struct {
	routers   []*router
	syncGroup *SyncGroup // holds the machines of those routers that have one
}

// regroup rebuilds the groups from the configuration. The routers keep their state.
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

// releaseWaiting lets backups take over that were waiting only for a former member of their group.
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

// bind rebuilds the SyncGroup from the members that have a machine.
func (g *group) bind() {
	var machines []*Machine
	for _, r := range g.routers {
		if r.machine != nil {
			machines = append(machines, r.machine)
		}
	}
	g.syncGroup = NewSyncGroup(machines...)
}

// canRun reports whether a router may take part in the election.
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

// startGroup starts the members of r's group once all of them can run and no handover is in
// progress. The given reason applies only to r.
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

// reportGroupObstacle reports that the new members of a group cannot run because the given member cannot. It reports
// nothing if that member is only waiting for its first check.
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

// restartGroups starts the groups that waited for the end of a handover.
func (l *loop) restartGroups(now time.Time) {
	inInit := func(r *router) bool { return r.state() == Init }
	for _, name := range slices.Sorted(maps.Keys(l.groups)) {
		members := l.groups[name].routers
		if r, found := slicesx.Find(members, inInit); found {
			l.startGroup(now, r, ReasonGroupFit)
		}
	}
}

// moveGroup hands the members of r's group the events that follow from r's change of state, see SyncGroup.Moves.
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
