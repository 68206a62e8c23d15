package director

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/follow"
	"github.com/haldir-lb/haldir/internal/daemon/notify"
	"github.com/haldir-lb/haldir/internal/daemon/verdict"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// settleBound is how long a notification waits until the host is in the desired state of the new role.
	settleBound = 5 * time.Second
	// notifyBound is how long a stop waits for the last notifications.
	notifyBound = 10 * time.Second
	// stopBudget is a little less than the time that the supervisor gives a director to stop.
	stopBudget = 130 * time.Second
)

// notifications holds the hooks and, for each subject, the state that this director last reported to them.
type notifications struct {
	*notify.Notifier // nil before Run
	latest           map[notify.Subject]notify.State
}

// openNotifier creates the notifier, which loads the states that the previous director delivered.
func (d *Director) openNotifier() {
	d.notifications.Notifier = notify.New(notify.Options{Path: d.notifiedPath(), Run: d.RunProgram, Post: d.Post, Done: d.notified, Log: d.Log})
	d.setAsideDamaged("hooks may run again for an unchanged role", d.notifications.Lost)
}

// notifiedPath is the file with the delivered states.
func (d *Director) notifiedPath() string { return filepath.Join(d.RunDir, "notify.json") }

// configureNotifier sets the hooks of the running configuration, and queues the states of all
// subjects. Subjects that are no longer in the configuration are reported as stopped.
func (d *Director) configureNotifier(old *config.Config) {
	gone := func(s notify.Subject) {
		d.notify(notify.Event{Subject: s, State: notify.Stop, Reason: string(vrrp.ReasonRemoved), At: time.Now()})
	}
	for _, v := range old.VRRP {
		if d.index().byBlock[v.Name] == nil {
			gone(notify.Subject{Name: v.Name})
		}
	}
	for _, g := range old.SyncGroups {
		if !slices.ContainsFunc(d.config.SyncGroups, func(next config.SyncGroup) bool { return next.Name == g.Name }) {
			gone(notify.Subject{Group: true, Name: g.Name})
		}
	}
	d.notifications.Set(notifyHooks(d.config))
	d.notifyRoles()
	// New hooks get the states of all services again.
	maps.DeleteFunc(d.notifications.latest, func(s notify.Subject, _ notify.State) bool { return s.Service })
	d.notifyServices(d.config.Services)
}

// notifyRoles queues the state of all virtual routers.
func (d *Director) notifyRoles() {
	for _, v := range d.index().routers {
		d.notifyRole(v.Name, d.roles.of[v.Name].Reason)
	}
}

// notifyRole queues the state of a virtual router and its sync group.
func (d *Director) notifyRole(router string, reason vrrp.Reason) {
	for _, e := range d.eventsOf(router, reason) {
		d.notify(e)
	}
}

// repeatMasterHooks repeats the hooks of a master after a split brain. The hooks of the second master might have moved a
// resource to that node, such as a floating cloud address.
func (d *Director) repeatMasterHooks(router string) {
	for _, e := range d.eventsOf(router, d.roles.of[router].Reason) {
		if e.State == notify.Master {
			e.Again = true
			d.notify(e)
		}
	}
}

// eventsOf returns the events of a virtual router and its sync group. There is no event for a state that is not final
// yet.
func (d *Director) eventsOf(router string, reason vrrp.Reason) (events []notify.Event) {
	role, effective, block := d.roles.of[router], d.tracking.priorities[router], config.Block(router)
	role.Reason = reason // the role may have changed since
	role = d.notifiedRole(router, role)
	e := notify.Event{Subject: notify.Subject{Name: block}, Reason: string(role.Reason), Detail: effective.Why, At: role.Since}
	if state := groupState(d.rolesOf(block)); state != "" {
		e.State, e.Priority = state, effective.Priority
		events = append(events, e)
	}
	group := d.config.GroupOf(block)
	if group == nil {
		return events
	}
	if state := groupState(d.rolesOf(group.Members...)); state != "" {
		e.Subject, e.State, e.Priority = notify.Subject{Group: true, Name: group.Name}, state, 0
		events = append(events, e)
	}
	return events
}

// notifyRedundancy queues a notification that no other node could take over, or that one can again. Hooks get PeerBack
// only if they got PeerLost before.
func (d *Director) notifyRedundancy(v verdict.Verdict) {
	state := notify.PeerLost
	if v.State == verdict.OK || v.State == verdict.Differs {
		state = notify.PeerBack
	}
	for s := range notifyHooks(d.config) {
		if s.Peers && (state == notify.PeerLost || d.notifications.Told(s) == notify.PeerLost) {
			d.notify(notify.Event{Subject: s, State: state, Reason: v.Text, At: time.Now()})
		}
	}
}

// notifiedRole returns the role of a virtual router for its hooks. While the node stops, every role is a shutdown. If
// something keeps the virtual router out of the election after a handover, that cause becomes the reason of the role.
func (d *Director) notifiedRole(router string, role desired.Role) desired.Role {
	if d.stopping {
		return desired.Role{State: vrrp.Init, Reason: vrrp.ReasonShutdown, Since: time.Now()}
	}
	if role.State == vrrp.Init && (role.Reason == vrrp.ReasonSuccessor || role.Reason == vrrp.ReasonHandoverTimeout) {
		role.Reason = cmp.Or(d.ineligible(router), role.Reason)
	}
	if v := d.index().router(router); v != nil && role.Reason == "" { // it has not started yet
		if up, known := d.links.up[v.Interface]; known && !up && !v.WithoutCarrier {
			role.Reason = vrrp.ReasonLinkDown
		}
	}
	return role
}

// rolesOf returns the roles of the virtual routers of some blocks, for their hooks.
func (d *Director) rolesOf(blocks ...string) (roles []desired.Role) {
	for _, block := range blocks {
		for _, name := range d.index().byBlock[block] {
			roles = append(roles, d.notifiedRole(name, d.roles.of[name]))
		}
	}
	return roles
}

// notifyServices queues the new states of services and their real servers.
func (d *Director) notifyServices(services []config.Service) {
	if d.notifications.Notifier == nil || d.stopping {
		return
	}
	for i := range services {
		s := &services[i]
		if s.Notify == nil {
			continue
		}
		for _, e := range append(realEvents(s, d.desired.Pools, d.probes, d.health.verdicts), poolEvent(s, d.desired.Pools)) {
			if e.State != "" && e.State != d.notifications.latest[e.Subject] {
				e.At = time.Now()
				d.notify(e)
			}
		}
	}
}

// lacking returns what this host lacks now, by the name of the block. If a block has no addresses and routes, only its
// hooks do something for clients, such as moving an address. So a failed hook of such a block also counts as a lack.
func (d *Director) lacking() map[string]track.Lack {
	all := make(map[string]track.Lack)
	for name, record := range d.lacks {
		if record.What != "" && !record.Minor {
			all[name] = record.Lack
		}
	}
	for name, u := range d.units {
		what := u.Problem
		if what == "" && d.roles.moves[name].runs && u.Goal() == follow.Away && d.roleOf(&u.block).State == vrrp.Master && !u.leaving {
			what = strings.Join(u.block.Units, ", ") + " does not run here, because it has not stopped on another node yet"
		}
		if what != "" && all[name].What == "" {
			all[name] = track.Lack{What: safetext.Line(what, peer.MaxReason)}
		}
	}
	for i := range d.config.VRRP {
		v := &d.config.VRRP[i]
		if v.Notify == nil || v.Move != nil || len(v.VIPs())+len(v.Routes) > 0 || d.notifications.Notifier == nil || d.roleOf(v).State != vrrp.Master {
			continue
		}
		if r := d.notifications.Reports()[notify.Subject{Name: v.Name}]; r.State == notify.Master && r.Problem != "" {
			all[v.Name] = track.Lack{What: safetext.Line("the notification of its master failed ("+r.Problem+")", peer.MaxReason)}
		}
	}
	return all
}

// blocksOf returns the names of the blocks that an event is about.
func (d *Director) blocksOf(s notify.Subject) []string {
	if g, found := slicesx.Find(d.config.SyncGroups, func(g config.SyncGroup) bool { return g.Name == s.Name }); found && s.Group {
		return g.Members
	}
	return []string{s.Name}
}

// notify queues an event. A master or backup event is delivered once the host has reached the current desired state and,
// on a master, the cloud addresses have arrived.
func (d *Director) notify(e notify.Event) {
	e.Node = d.config.Node
	var ready func(context.Context)
	generation := d.generation
	// The hooks of a stop run at once, while a master still has its addresses.
	if e.State == notify.Master || e.State == notify.Backup {
		ready = func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, settleBound)
			defer cancel()
			_, _ = d.applier.Wait(ctx, generation) // the status shows errors
			_ = d.awaitChange(ctx, func() bool { return d.arrived(d.blocksOf(e.Subject)...) })
		}
	}
	if before := d.notifications.latest[e.Subject]; before != e.State {
		e.Old = before
	}
	d.notifications.latest[e.Subject] = e.State
	d.notifications.Tell(e, ready)
}

// closeNotifier waits for the last notifications, for a limited time.
func (d *Director) closeNotifier() {
	bound := min(notifyBound, stopBudget-handoverBound(d.config.VRRP))
	if !d.stopping {
		bound = 0 // after a crash the next director delivers the rest
	}
	ctx, cancel := context.WithTimeout(context.Background(), bound)
	defer cancel()
	d.notifications.Close(ctx)
	if d.stopping {
		if err := statefile.Remove(d.notifiedPath()); err != nil {
			d.Log.Warn("cannot remove the list of delivered notifications", "error", err)
		}
	}
}
