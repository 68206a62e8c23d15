package director

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/vrrp"
)

// roles owns the roles of all virtual routers of this node, including those that a reload has removed.
type roles struct {
	index   func() *index               // of the current configuration
	units   func(block string) bool     // reports whether the block's master-only units might still run here
	of      map[string]desired.Role     // by the name of the virtual router
	due     time.Time                   // see next
	removed []removedRouter             // the removed routers that have not handed over yet
	claims  map[netip.Addr]status.Claim // the last announcement of each of our addresses by another station
	moves   map[string]otherMove        // what other directors report, by block

	// stale is true if the host has to follow a change; see Director.update. The field transitions holds the speaker's
	// state changes until applyTransitions reports them.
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

// lackMaster reports whether a backup might be following a master that this director does not know. If a backup hears a
// master after its start, no transition reports that. The director must still learn of that master, to pass it on to the
// next speaker.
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

// announced returns the time since which every address of a router has been announced by another station. It returns zero
// if an address has not been announced. For addresses that a cloud moves, the report of another director counts instead.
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
