package director

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/desired"
	"github.com/haldir-lb/haldir/internal/status"
	"github.com/haldir-lb/haldir/vrrp"
)

// roles owns the roles of all virtual routers of this node, including those that a reload has removed.
type roles struct {
	index   func() *index               // of the current configuration
	units   func(block string) bool     // reports whether units that run only on the master have not stopped here
	of      map[string]desired.Role     // by the name of the virtual router
	due     time.Time                   // see next
	removed []removedRouter             // that have not handed over yet
	claims  map[netip.Addr]status.Claim // the last announcement of each of our addresses by another station
	moves   map[string]otherMove        // what other directors report, by block

	// stale is true if the host has to follow a change; see Director.update. transitions has the transitions of the speaker that
	// change a state, until applyTransitions reports them.
	stale       bool
	transitions []vrrp.Transition
	changed     chan struct{} // closed and replaced by wake
}

// wake makes all calls of awaitChange check their condition again.
func (r *roles) wake() {
	close(r.changed)
	r.changed = make(chan struct{})
}

// next returns when a role may change even without an event; zero if none does.
func (r *roles) next() time.Time { return r.due }

// advance brings all roles up to date with the time and the claims.
func (r *roles) advance(now time.Time) {
	r.due = time.Time{}
	for name := range r.of {
		r.change(name, desired.RoleEvent{}, now)
	}
}

// change applies an event to the role of a router. The loop then makes the host follow.
func (r *roles) change(name string, e desired.RoleEvent, now time.Time) {
	v, before := r.router(name), r.of[name]
	if e.Announced.IsZero() {
		e.Announced = r.announced(v, now)
	}
	block := config.Block(name)
	other := r.moves[block]
	e.Asked, e.Reports, e.Units = other.asks, other.reports, r.units(block)
	role := before.Next(v, e, now)
	r.due = desired.Earlier(r.due, role.Due())
	if role == before {
		return // this does not add a router that had no role
	}
	r.of[name] = role
	r.stale = r.stale || role.Holds() != before.Holds() || role.Decided != before.Decided || role.Epoch != before.Epoch ||
		v.VMAC && role.Release.Announced != before.Release.Announced
}

// lackMaster reports whether a backup may follow a master that is unknown here. No transition reports a master that a backup
// hears after its start, but the next speaker has to know it.
func (r *roles) lackMaster() bool {
	return anyRole(r.of, func(role desired.Role) bool { return role.State == vrrp.Backup && !role.Master.IsValid() })
}

// recordMasters records which masters the backups follow.
func (r *roles) recordMasters(routers []vrrp.RouterStatus) {
	for _, s := range routers {
		if role := r.of[s.Name]; role.State == vrrp.Backup && s.State == vrrp.Backup && s.Master.IsValid() {
			reported := desired.ReportedRole(s)
			role.Master, role.Interval = reported.Master, reported.Interval
			r.of[s.Name] = role
		}
	}
}

// announced returns since when another station has announced all addresses of a router; zero if
// it has not. For addresses that a cloud moves, the report of another director counts instead.
func (r *roles) announced(v *config.VRRP, now time.Time) time.Time {
	if other := r.moves[config.Block(v.Name)]; other.here {
		return now
	} else if other.reports {
		return time.Time{}
	}
	since := now
	for _, prefix := range v.Addresses {
		if at := r.claims[prefix.Addr()].At; at.Before(since) {
			since = at
		}
	}
	return since
}

// releasing reports whether any router keeps its addresses until the new master has announced them.
func (r *roles) releasing() bool {
	return anyRole(r.of, func(role desired.Role) bool { return role.Release.Pending })
}

// anyRole reports whether one of the roles matches.
func anyRole(roles map[string]desired.Role, matches func(desired.Role) bool) bool {
	for _, role := range roles {
		if matches(role) {
			return true
		}
	}
	return false
}

// noRouter stands for a virtual router that is not configured.
var noRouter config.VRRP

// router returns a virtual router, even if a reload has removed it. The caller must not change it.
func (r *roles) router(name string) *config.VRRP {
	for i := range r.removed {
		if removed := &r.removed[i].router; removed.Name == name && r.of[name].Holds() {
			return removed
		}
	}
	return cmp.Or(r.index().router(name), &noRouter)
}

// stop ends all roles once the node has handed over.
func (r *roles) stop(now time.Time) {
	ended := desired.EndedRole(vrrp.ReasonShutdown, now)
	for name := range r.of {
		r.of[name] = ended
	}
	for _, v := range r.index().routers {
		r.of[v.Name] = ended
	}
}
