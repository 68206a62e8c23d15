package notify

import (
	"cmp"
	"maps"
	"slices"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// Watcher decides which events to send to the hooks, and leaves running them to a Notifier. It's a state machine: it
// has no goroutine, clock or file. Its methods record what has happened, and Advance returns the resulting events.
type Watcher struct {
	config   *config.Config    // the config in the last call of Advance; nil before the first
	latest   map[Subject]State // the state in each subject's last event
	stopped  bool              // Advance has already returned the events for this node stopping
	verdicts verdicts
	// maintenances finds [[anycast]] blocks that still have a fault after a maintenance has ended. Package verdictwatch
	// does the same for the pair.
	maintenances pairverdict.Maintenances

	// These fields hold what was recorded since the last call of Advance.
	transitions []vrrp.Transition
	toRepeat    []string // the virtual routers whose hooks must run again; see Repeat
}

// Inputs is what Watcher.Advance needs to know in addition to the nodeview.View.
type Inputs struct {
	LinkUp map[string]bool // by interface name; there's no entry while the state is unknown
	// Probes describes the health checks. Leave it nil if the pools haven't changed since the last call, and Advance
	// will skip the services.
	Probes *desired.Probes
	Health map[string]healthcheck.Verdict // by health check ID
	// Begun reports whether delivery of any event for a subject has ever been attempted. Pass Notifier.Begun.
	Begun func(Subject) bool
	// Takeovers returns why this node has become master in each recorded transition, by virtual router.
	Takeovers func() map[string]journal.Move
}

// Work is the result of Watcher.Advance. The caller must pass its fields to the Notifier in order, so that the events
// in Removed still reach the old hooks.
type Work struct {
	Removed []Event           // the final events of subjects that a reload has removed
	Hooks   map[Subject]Hooks // the new hooks for Notifier.Set; nil unless the config is new
	Events  []Event           // all other events
}

// NewWatcher returns a Watcher that doesn't know any subject's state yet.
func NewWatcher() *Watcher {
	return &Watcher{latest: make(map[Subject]State), maintenances: make(pairverdict.Maintenances)}
}

// Transition records a virtual router's state change, which the next Advance turns into events.
func (w *Watcher) Transition(t vrrp.Transition) { w.transitions = append(w.transitions, t) }

// Repeat makes a virtual router's master hooks run again after a split brain, because the other master's hooks might
// have moved a resource, such as a floating cloud address, to that node.
func (w *Watcher) Repeat(router string) { w.toRepeat = append(w.toRepeat, router) }

// Verdict records a change in the pair's verdict that has lasted long enough to report, for Advance to turn into
// events.
func (w *Watcher) Verdict(c pairverdict.Change) { w.verdicts.record(c) }

// Advance returns the events that are due since the last call and, after a reload, the new hooks.
func (w *Watcher) Advance(v nodeview.View, in Inputs) (work Work) {
	reloaded := w.config != v.Config
	if reloaded {
		old := cmp.Or(w.config, v.Config)
		work.Removed = w.complete(v, removedEvents(old, v))
		work.Hooks = hooksOf(v.Config)
		w.config = v.Config
		w.verdicts.configure(work.Hooks, v.Now)
		// Forget the states of services and anycast blocks, so that they're sent again and reach any new hooks.
		maps.DeleteFunc(w.latest, func(s Subject, _ State) bool { return s.Service || s.Anycast })
	}

	events := w.routerEvents(v, in, reloaded)
	if in.Probes != nil && !v.Stopping {
		events = append(events, w.serviceEvents(v, in)...)
	}
	events = append(events, w.anycastEvents(v)...)
	events = append(events, w.verdicts.events(v, in.Begun)...)

	w.transitions = nil
	w.toRepeat = nil
	w.stopped = v.Stopping
	work.Events = w.complete(v, events)
	return work
}

// routerEvents returns the events for virtual routers and their sync groups. Normally those follow from the recorded
// transitions, but after a reload, and when the node starts to stop, every router reports its state.
func (w *Watcher) routerEvents(v nodeview.View, in Inputs, reloaded bool) (events []Event) {
	roles := rolesView{View: v, linkUp: in.LinkUp, groups: make(map[string]State)}
	if !v.Stopping && len(w.transitions) > 0 {
		roles.takeovers = in.Takeovers()
		for _, t := range w.transitions {
			events = append(events, roles.events(t.Router, t.Reason)...)
		}
	}
	beginsToStop := v.Stopping && !w.stopped
	for i := range v.Routers {
		name := v.Routers[i].Name
		reason := v.Roles[name].Reason
		if reloaded || beginsToStop {
			events = append(events, roles.events(name, reason)...)
		} else if reason == "" { // a virtual router that can't start never has a transition
			news := slicesx.Filter(roles.events(name, reason), w.isNews)
			events = append(events, news...)
		}
	}
	for _, name := range w.toRepeat {
		for _, e := range roles.events(name, v.Roles[name].Reason) {
			e.Again = true
			e.At = v.Now
			if e.State == Master {
				events = append(events, e)
			}
		}
	}
	return events
}

// anycastEvents returns an event for each [[anycast]] block whose state has changed, or that still has a fault after a
// maintenance has ended.
func (w *Watcher) anycastEvents(v nodeview.View) (events []Event) {
	for _, a := range v.Config.Anycast {
		offer := v.Offers[a.Name]
		e := Event{
			Subject: Subject{Anycast: true, Name: a.Name},
			State:   State(offer.State),
			Reason:  offer.Why,
			At:      offer.Since,
		}
		if offer.Cause != "" {
			e.Cause = pairverdict.Cause{Name: offer.Cause, Node: v.Config.Node}
		}
		if ended, outlasted := w.maintenances.Record(a.Name, offer.Cause, v.Now); outlasted {
			e.Again = true
			e.At = ended
		}
		if offer.State != api.AnycastStarting && (e.Again || w.isNews(e)) {
			w.maintenances.Forget(a.Name)
			events = append(events, e)
		}
	}
	return events
}

// isNews reports whether e has a known state that differs from the one in its subject's last event.
func (w *Watcher) isNews(e Event) bool { return e.State != "" && e.State != w.latest[e.Subject] }

// complete fills in each event's node, time and previous state, and remembers its state as the subject's latest.
func (w *Watcher) complete(v nodeview.View, events []Event) []Event {
	for i := range events {
		e := &events[i]
		e.Node = v.Config.Node
		e.At = cmp.Or(e.At, v.Now) // e.At is zero for a virtual router that has never run
		if before := w.latest[e.Subject]; before != e.State {
			e.Old = cmp.Or(e.Old, before)
		}
		w.latest[e.Subject] = e.State
	}
	return events
}

// removedEvents returns a final event for each [[vrrp]] block, sync group and [[anycast]] block that's in the old
// config but not in the current one. Its state is Stop, or Withdrawn for anycast.
func removedEvents(old *config.Config, v nodeview.View) (events []Event) {
	add := func(s Subject) {
		events = append(events, Event{Subject: s, State: Stop, Reason: string(vrrp.ReasonRemoved), At: v.Now})
	}
	for i := range old.VRRP {
		if name := old.VRRP[i].Name; v.ByBlock[name] == nil {
			add(Subject{Name: name})
		}
	}
	for _, a := range old.Anycast {
		if !v.Config.IsAnycast(a.Name) {
			events = append(events, Event{
				Subject: Subject{Anycast: true, Name: a.Name},
				State:   Withdrawn,
				Reason:  string(vrrp.ReasonRemoved),
				Cause:   pairverdict.Cause{Name: api.CauseConfiguration, Node: v.Config.Node},
				At:      v.Now,
			})
		}
	}
	for _, g := range old.SyncGroups {
		sameName := func(next config.SyncGroup) bool { return next.Name == g.Name }
		if !slices.ContainsFunc(v.Config.SyncGroups, sameName) {
			add(Subject{Group: true, Name: g.Name})
		}
	}
	return events
}

// serviceEvents returns an event for each service and real server whose state has changed. It skips services without
// hooks.
func (w *Watcher) serviceEvents(v nodeview.View, in Inputs) (events []Event) {
	for i := range v.Config.Services {
		s := &v.Config.Services[i]
		if s.Notify == nil {
			continue
		}
		present := realEvents(s, v.Pools, in.Probes, in.Health)
		present = append(present, poolEvent(s, v.Pools))
		for _, e := range present {
			e.At = v.Now
			if w.isNews(e) {
				events = append(events, e)
			}
		}
	}
	return events
}

// Blocks returns the names of the config blocks that the subject covers: a sync group's members, or else just its own
// name.
func (s Subject) Blocks(c *config.Config) []string {
	named := func(g config.SyncGroup) bool { return g.Name == s.Name }
	if g, found := slicesx.Find(c.SyncGroups, named); found && s.Group {
		return g.Members
	}
	return []string{s.Name}
}

// rolesView translates this node's VRRP roles into the states and events that hooks see. It caches results, so it's
// only good for one call of Advance.
type rolesView struct {
	nodeview.View
	linkUp    map[string]bool
	takeovers map[string]journal.Move // see Inputs.Takeovers
	groups    map[string]State        // caches stateOf, by sync group name
}

// events returns an event with the current state of a virtual router's [[vrrp]] block, and another for its sync group
// if it has one. reason is why the state changed. A block or group whose state hasn't settled yet gets no event.
func (v *rolesView) events(router string, reason vrrp.Reason) (events []Event) {
	role := v.Roles[router]
	effective := v.Priorities[router]
	block := config.Block(router)
	role.Reason = reason // the role may have changed again since the transition
	role = v.forHooks(router, role)
	e := Event{
		Subject: Subject{Name: block},
		Reason:  string(role.Reason),
		Detail:  effective.Why,
		At:      role.Since,
	}
	if state := groupState(v.rolesOf(block)); state != "" {
		e.State = state
		e.Priority = effective.Priority
		e.Move = v.moveOf(router, state)
		events = append(events, e)
	}
	group := v.Config.GroupOf(block)
	if group == nil {
		return events
	}
	if state := v.stateOf(group); state != "" {
		e.Subject = Subject{Group: true, Name: group.Name}
		e.State = state
		e.Priority = 0
		e.Move = v.moveOf(router, state)
		events = append(events, e)
	}
	return events
}

// moveOf returns the takeover of a virtual router, if it has made its block or group enter the given state.
func (v *rolesView) moveOf(router string, state State) journal.Move {
	if state != Master {
		return journal.Move{}
	}
	return v.takeovers[router]
}

// stateOf returns a sync group's state, or "" if its members haven't settled on one. The result is cached, because a
// thousand members may ask for it.
func (v *rolesView) stateOf(group *config.SyncGroup) State {
	state, known := v.groups[group.Name]
	if !known {
		state = groupState(v.rolesOf(group.Members...))
		v.groups[group.Name] = state
	}
	return state
}

// forHooks adjusts a virtual router's role to what hooks should see. While the node is stopping, every role is a
// shutdown. If something keeps the router out of the election after a handover, that becomes the role's reason, and so
// does a link that's down before the router has started.
func (v *rolesView) forHooks(router string, role desired.Role) desired.Role {
	if v.Stopping {
		return desired.Role{State: vrrp.Init, Reason: vrrp.ReasonShutdown, Since: v.Now}
	}
	afterHandover := role.Reason == vrrp.ReasonSuccessor || role.Reason == vrrp.ReasonHandoverTimeout
	if role.State == vrrp.Init && afterHandover {
		role.Reason = cmp.Or(v.Ineligible(router), role.Reason)
	}
	if r := v.Router(router); r != nil && role.Reason == "" { // the virtual router hasn't started yet
		up, known := v.linkUp[r.Interface]
		linkDown := known && !up
		if linkDown && !r.WithoutCarrier {
			role.Reason = vrrp.ReasonLinkDown
		}
	}
	return role
}

// rolesOf returns the roles of all virtual routers in the given [[vrrp]] blocks, as hooks should see them.
func (v *rolesView) rolesOf(blocks ...string) (roles []desired.Role) {
	for _, block := range blocks {
		for _, name := range v.ByBlock[block] {
			roles = append(roles, v.forHooks(name, v.Roles[name]))
		}
	}
	return roles
}
