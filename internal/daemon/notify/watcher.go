package notify

import (
	"cmp"
	"maps"
	"slices"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// Watcher decides which events the hooks get. It is a state machine: it has no goroutine, clock or file. Its methods
// record what has happened, and Advance returns the events that follow from it.
type Watcher struct {
	config   *config.Config    // the configuration in the last call of Advance; nil before the first
	latest   map[Subject]State // the state in the last event of each subject
	stopped  bool              // Advance has returned the events for the stop of the node
	verdicts verdicts
	// maintenances is about [[anycast]] blocks. Package verdictwatch does the same for the pair.
	maintenances pairverdict.Maintenances

	// These fields hold what was recorded since the last call of Advance.
	transitions []vrrp.Transition
	toRepeat    []string // the routers whose hooks must run again; see Repeat
}

// Inputs is what the states of the subjects depend on, besides the view of the node.
type Inputs struct {
	LinkUp map[string]bool // an interface has no entry while its state is unknown
	// Probes is nil if the pools have not changed since the last call.
	Probes *desired.Probes
	Health map[string]healthcheck.Verdict
	// Begun is Notifier.Begun.
	Begun func(Subject) bool
	// Failures returns the known failures behind the recorded takeovers, by router.
	Failures func() map[string]string
}

// Work is what the caller of Advance passes to the Notifier, in the order of the fields.
type Work struct {
	Removed []Event           // for the hooks of subjects that the configuration no longer has
	Hooks   map[Subject]Hooks // the new hooks; nil if they have not changed
	Events  []Event
}

// NewWatcher returns a watcher that has seen nothing.
func NewWatcher() *Watcher {
	return &Watcher{latest: make(map[Subject]State), maintenances: make(pairverdict.Maintenances)}
}

// Transition records a change of state of a virtual router.
func (w *Watcher) Transition(t vrrp.Transition) { w.transitions = append(w.transitions, t) }

// Repeat makes the hooks of a master run again after a split brain. The hooks of the second master might have moved a
// resource to that node, such as a floating cloud address.
func (w *Watcher) Repeat(router string) { w.toRepeat = append(w.toRepeat, router) }

// Verdict records a lasting change of the verdict on the pair.
func (w *Watcher) Verdict(c pairverdict.Change) { w.verdicts.record(c) }

// Advance returns what the hooks have to learn.
func (w *Watcher) Advance(v nodeview.View, in Inputs) (work Work) {
	reloaded := w.config != v.Config
	if reloaded {
		old := cmp.Or(w.config, v.Config)
		work.Removed = w.complete(v, removedEvents(old, v))
		work.Hooks = hooksOf(v.Config)
		w.config = v.Config
		w.verdicts.configure(work.Hooks, v.Now)
		// New hooks get these states again.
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

// routerEvents returns the events of virtual routers and their sync groups.
func (w *Watcher) routerEvents(v nodeview.View, in Inputs, reloaded bool) (events []Event) {
	roles := rolesView{View: v, linkUp: in.LinkUp, groups: make(map[string]State)}
	if !v.Stopping && len(w.transitions) > 0 {
		roles.failures = in.Failures()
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
		} else if reason == "" { // a router that cannot start has no transition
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

// anycastEvents returns the new states of [[anycast]] blocks.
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

func (w *Watcher) isNews(e Event) bool { return e.State != "" && e.State != w.latest[e.Subject] }

// complete adds the node, the time and the previous state to events, and records their states.
func (w *Watcher) complete(v nodeview.View, events []Event) []Event {
	for i := range events {
		e := &events[i]
		e.Node = v.Config.Node
		e.At = cmp.Or(e.At, v.Now) // a router that has never run has no time
		if before := w.latest[e.Subject]; before != e.State {
			e.Old = cmp.Or(e.Old, before)
		}
		w.latest[e.Subject] = e.State
	}
	return events
}

// removedEvents reports the subjects that only the old configuration has as stopped.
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

// serviceEvents returns the new states of services and their real servers.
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

// Blocks returns the names of the blocks that a subject stands for.
func (s Subject) Blocks(c *config.Config) []string {
	named := func(g config.SyncGroup) bool { return g.Name == s.Name }
	if g, found := slicesx.Find(c.SyncGroups, named); found && s.Group {
		return g.Members
	}
	return []string{s.Name}
}

// rolesView gives the roles of this node as hooks see them.
type rolesView struct {
	nodeview.View
	linkUp   map[string]bool
	failures map[string]string // see Inputs.Failures
	groups   map[string]State  // the results of stateOf so far, by the name of the sync group
}

// events returns the events of a virtual router and its sync group. There is no event for a state that is not final
// yet.
func (v *rolesView) events(router string, reason vrrp.Reason) (events []Event) {
	role := v.Roles[router]
	effective := v.Priorities[router]
	block := config.Block(router)
	role.Reason = reason // the role may have changed since
	role = v.forHooks(router, role)
	e := Event{
		Subject: Subject{Name: block},
		Reason:  string(role.Reason),
		Detail:  effective.Why,
		Failure: v.failures[router],
		At:      role.Since,
	}
	if state := groupState(v.rolesOf(block)); state != "" {
		e.State = state
		e.Priority = effective.Priority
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
		events = append(events, e)
	}
	return events
}

// stateOf returns the state of a sync group. It is computed once, because a thousand members may ask for it.
func (v *rolesView) stateOf(group *config.SyncGroup) State {
	state, known := v.groups[group.Name]
	if !known {
		state = groupState(v.rolesOf(group.Members...))
		v.groups[group.Name] = state
	}
	return state
}

// forHooks returns the role of a virtual router as hooks see it. While the node stops, every role is a shutdown. If
// something keeps the virtual router out of the election after a handover, that cause becomes the reason of the role.
func (v *rolesView) forHooks(router string, role desired.Role) desired.Role {
	if v.Stopping {
		return desired.Role{State: vrrp.Init, Reason: vrrp.ReasonShutdown, Since: v.Now}
	}
	afterHandover := role.Reason == vrrp.ReasonSuccessor || role.Reason == vrrp.ReasonHandoverTimeout
	if role.State == vrrp.Init && afterHandover {
		role.Reason = cmp.Or(v.Ineligible(router), role.Reason)
	}
	if r := v.Router(router); r != nil && role.Reason == "" { // it has not started yet
		up, known := v.linkUp[r.Interface]
		linkDown := known && !up
		if linkDown && !r.WithoutCarrier {
			role.Reason = vrrp.ReasonLinkDown
		}
	}
	return role
}

// rolesOf returns the roles of the virtual routers of some blocks.
func (v *rolesView) rolesOf(blocks ...string) (roles []desired.Role) {
	for _, block := range blocks {
		for _, name := range v.ByBlock[block] {
			roles = append(roles, v.forHooks(name, v.Roles[name]))
		}
	}
	return roles
}
