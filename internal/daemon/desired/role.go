package desired

import (
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// ReleaseTimeout is how long a router that has lost its role keeps the addresses
	// if the new master does not announce them.
	ReleaseTimeout = time.Second
	// AddTimeout replaces ReleaseTimeout while the new master reports that it is still adding the addresses. AddReport is
	// when a new master first reports that, and how often both nodes look again.
	AddTimeout = 10 * time.Second
	AddReport  = ReleaseTimeout / 4
	// MoveTimeout replaces ReleaseTimeout if a cloud moves the addresses and the new master will report their arrival.
	// It is also how long the host keeps the addresses while units are stopping.
	MoveTimeout = 30 * time.Second
	// ReleaseDelay is the shortest time for which a router that has lost its role keeps the addresses after the new master
	// has announced them. Some packets are then still on their way here, or are waiting for an answer. Until the
	// addresses are removed, this host may still answer ARP requests. So the router waits up to longestReleaseDelay for
	// the next announcement, which corrects the neighbours again.
	ReleaseDelay        = 10 * time.Millisecond
	longestReleaseDelay = 50 * time.Millisecond
	// mutedReleaseDelay replaces ReleaseDelay and longestReleaseDelay if the MAC address moves with the role. This host
	// stops sending from that address at the announcement, but its last packets may have misled the switches.
	mutedReleaseDelay = 200 * time.Millisecond
	// reorderWindow is how much earlier than its first advert the announcements of a new master may be handled.
	// keepalived sends them all at once, directly after that advert.
	reorderWindow = 50 * time.Millisecond
	// RivalTimeout is how long a master with a linger waits for the message of a second master; see Role.ReannounceBy.
	RivalTimeout = 400 * time.Millisecond
	// shortFault is how long a link may fail before the other nodes notice the silence.
	shortFault = 3 * time.Second
	// FlapWindow is how soon a second loss of carrier has to follow the first for the link to count as flapping.
	FlapWindow = time.Minute
	// electionMargin is added to the time that a backup waits for a silent master.
	electionMargin = time.Second
)

// Role is the state of one virtual router, as far as the host depends on it. Next preserves these invariants:
//
//   - Decided never becomes false again.
//   - Arriving is set only on a backup, and ReannounceBy only on a master.
//   - Release.Pending is set only while State does not hold the addresses, and always with Release.Ends. So no node
//     keeps the addresses of a role that it has lost without a deadline.
type Role struct {
	State  vrrp.State
	Master netip.Addr // zero if none is known
	Since  time.Time
	Reason vrrp.Reason
	// Epoch is when the announcements last had to start over: at a takeover, or because
	// of a second master.
	Epoch time.Time
	// ReannounceBy is set while a master with a linger waits for the message of a second master, before it announces
	// again. Without that message it cannot relay, and would reset the connections of the clients that it wins back.
	ReannounceBy time.Time
	// RivalHeardAt is when this master last reported an advert of a second master.
	RivalHeardAt time.Time
	// Interval is the master's advertisement interval.
	Interval time.Duration
	// Silent is for how long a former master could send no advert, because it had stalled or had lost its link. It is
	// zero if there was no such time just before this role, if its length is unknown, or if the link flaps.
	Silent time.Duration
	// CarrierLostAt is when the router, or another one in its group, last lost its carrier.
	CarrierLostAt time.Time
	// Flaps is true if that was the second loss within FlapWindow, until the router is master again. It makes the loss an
	// ordinary fault, which max_pause doesn't cover.
	Flaps bool
	// Ceded is true during a requested handover, and after it until the router is master again.
	Ceded bool
	// Displaced is the silent master from which this node took over.
	Displaced netip.Addr
	// Decided is true once this node knows whether it or another node is master. Until then
	// the IPVS services that a previous director left stay as they are.
	Decided bool
	// MasterSince is when the router became master. A handover without a successor does not
	// interrupt a mastership. Zero if the router is not master.
	MasterSince time.Time
	// WasMasterFor is how long the router was master immediately before this role. A fault in between is ignored if it
	// was short, or if the host kept the addresses during it. WasMasterFor is zero if the router was not master. If
	// WasMasterFor is set, the new master announces the addresses again.
	WasMasterFor time.Duration
	// DecidedBy is when Decided becomes true even if no master was heard; see ElectionEnd. It is zero if Decided is
	// set.
	DecidedBy time.Time
	// Release is how the router hands its addresses to the new master.
	Release Release
	// Arriving is true on a backup while the master waits for this node to take the addresses from the cloud. The host
	// then already has the addresses and services.
	Arriving bool
	// Anycast is true while this node offers an address of an [[anycast]] block, or lingers. Such a block has no
	// other state.
	Anycast bool
}

// Release is how a router hands its addresses to the new master.
type Release struct {
	// Pending is true while the router has lost its role but keeps the addresses. It keeps them until the new master
	// has announced them, or until its units have stopped; see AwaitsUnits.
	Pending   bool
	Began     time.Time // when the router began to give way
	Announced time.Time // when the new master had announced all addresses; zero until then
	Ends      time.Time // when a pending release ends, and the host removes the addresses
}

// awaitsAnnouncement reports whether the host keeps addresses that the new master has not announced yet.
func (r Release) awaitsAnnouncement() bool { return r.Pending && r.Announced.IsZero() }

// Holds reports whether the host has the addresses of a router in this role.
func (r Role) Holds() bool { return r.State.Holds() || r.Release.Pending || r.Arriving || r.Anycast }

// Order returns the request of an operator that has led to this role, if it still counts.
func (r Role) Order() policy.Order {
	if r.Ceded {
		return policy.HandedOver
	}
	return policy.NoOrder
}

// AwaitsUnits reports whether the router cannot send adverts, and keeps the addresses only because its units have not
// stopped yet.
func (r Role) AwaitsUnits() bool { return r.Release.Pending && cannotAdvertise(r.Reason) }

func cannotAdvertise(reason vrrp.Reason) bool {
	return reason == vrrp.ReasonLinkDown || reason == vrrp.ReasonNoSource
}

// Due returns the time at which Next changes the role even without an event. Zero means never.
func (r Role) Due() time.Time {
	if r.Release.Pending {
		return r.Release.Ends
	}
	return timex.Earlier(r.DecidedBy, r.ReannounceBy)
}

// ElectionEnd returns when a backup that has heard no master may assume that a master exists. Without one, the backup
// would have become master itself by then.
func (r Role) ElectionEnd(v *config.VRRP) time.Time {
	own := vrrp.RouterConfig{Version: v.Version, Priority: v.Priority}
	interval := max(v.Interval, r.Interval)
	wait := own.MasterDownInterval(interval) + electionMargin
	return r.Since.Add(wait)
}

// RoleEvent is the input of Role.Next. All fields may be empty: then only time has passed.
type RoleEvent struct {
	// Transition is what the speaker has reported, if anything. Held is true if the host has the addresses.
	Transition *vrrp.Transition
	Held       bool
	// Announced is a time since which another station has announced every address of the router. It is zero if no
	// station has announced them all.
	Announced time.Time
	// Reannounce makes a master announce its addresses again.
	Reannounce bool
	// Rival is like Reannounce, for a second master that may have connections.
	Rival bool
	// Message is true if a message of another node has just arrived.
	Message bool
	// Asked is true while the master wants to hand over, and asks this node to take the addresses from the cloud first.
	Asked bool
	// Reports is true if another node reports whether it has taken the addresses from the cloud.
	Reports bool
	// AddingAddresses is true while another node reports that it is still adding its addresses.
	AddingAddresses bool
	// Units is true until the units that run only on the master have stopped here.
	Units bool
	// LinkUp is true when the link of the router works again.
	LinkUp bool
	// CarrierLost is true if the router, or another one in its group, has just left the election for lack of a carrier.
	CarrierLost bool
}

// Next returns the role of a virtual router after an event. It is a pure function.
func (r Role) Next(v *config.VRRP, e RoleEvent, now time.Time) Role {
	if e.CarrierLost {
		r.Flaps = !r.CarrierLostAt.IsZero() && now.Sub(r.CarrierLostAt) < FlapWindow
		r.CarrierLostAt = now
	}
	if e.Transition != nil {
		r = r.afterTransition(v, e, now)
	}
	r.Arriving = e.Asked && r.State == vrrp.Backup
	if r.State == vrrp.Master {
		r = r.reannounce(v, e, now)
	}

	waitIsOver := !e.Units || e.LinkUp // the units have stopped, or there may be a new master
	switch {
	case r.State == vrrp.Backup && !r.Decided:
		r.DecidedBy = r.ElectionEnd(v)
	case r.AwaitsUnits() && waitIsOver:
		r.Release.Ends = now
	case r.givesWay():
		r.Release = r.releaseAfter(v, e.Announced, now)
	}

	if e.AddingAddresses && r.Release.awaitsAnnouncement() && !r.AwaitsUnits() {
		nextLook := timex.Earlier(now.Add(AddReport), r.Release.Began.Add(AddTimeout))
		r.Release.Ends = timex.Later(r.Release.Ends, nextLook)
	}

	due := r.Due()
	timeIsUp := !due.IsZero() && !now.Before(due)
	if timeIsUp {
		r.Release.Pending = false
		r.Decided = true
		r.DecidedBy = time.Time{}
	}
	return r
}

// reannounce returns the role of a master, whose announcements may have to start over.
func (r Role) reannounce(v *config.VRRP, e RoleEvent, now time.Time) Role {
	rival := e.Rival || (e.Transition != nil && e.Transition.Reason == vrrp.ReasonRival)
	waits := !r.ReannounceBy.IsZero()
	switch {
	case waits:
		if e.Message || timex.Reached(r.ReannounceBy, now) {
			r.ReannounceBy = time.Time{}
			r.Epoch = now
		}
	case rival && v.Linger > 0 && v.Priority != vrrp.OwnerPriority: // as in a preemption, the owner never waits
		r.ReannounceBy = now.Add(RivalTimeout)
	case rival, e.Reannounce:
		r.Epoch = now
	}
	return r
}

// givesWay reports whether the router is handing its addresses to a new master.
func (r Role) givesWay() bool { return r.State == vrrp.Leaving || r.Release.Pending }

// releaseAfter returns the release of a router that gives way. The argument announced is RoleEvent.Announced.
func (r Role) releaseAfter(v *config.VRRP, announced, now time.Time) Release {
	release := r.Release
	earliestAnnouncement := release.Began.Add(-reorderWindow)
	if announced.Before(earliestAnnouncement) {
		return release // the new master has not announced the addresses yet
	}
	if release.Announced.IsZero() {
		release.Announced = now
		lingerEnd := now.Add(r.releaseDelay(v))
		release.Ends = timex.Earlier(release.Ends, lingerEnd)
		return release
	}
	earliestRepetition := release.Announced.Add(ReleaseDelay)
	announcedAgain := !announced.Before(earliestRepetition)
	if announcedAgain && !v.VMAC {
		release.Ends = now
	}
	return release
}

// afterTransition returns the role after the transition of an event.
func (r Role) afterTransition(v *config.VRRP, e RoleEvent, now time.Time) Role {
	t := e.Transition
	next := Role{
		State:     t.To,
		Master:    t.Master,
		Since:     t.At,
		Epoch:     t.At,
		Reason:    t.Reason,
		Interval:  t.MasterInterval,
		Silent:    t.Silent,
		Ceded:     t.Ceded,
		Displaced: t.Displaced,
		Decided:   r.Decided || decides(t.To, t.Master, t.Reason),
		Release:   Release{Began: now},

		CarrierLostAt: r.CarrierLostAt,
		Flaps:         r.Flaps && t.To != vrrp.Master,
	}
	resumesState := t.Reason.Resumes() && r.State == t.To
	if t.From == t.To || resumesState {
		next.Since = r.Since // the same mastership continues
	}
	if t.Reason.Resumes() || t.Reason == vrrp.ReasonRival {
		next.Epoch = r.Epoch
	}
	if t.To == vrrp.Master {
		next.ReannounceBy = r.ReannounceBy
		next.RivalHeardAt = r.RivalHeardAt
	}
	if t.Reason == vrrp.ReasonRival {
		next.Reason = r.Reason // a second master is no reason for this mastership
		next.RivalHeardAt = t.At
	}

	shortLived := t.At.Sub(r.Since) < shortFault
	faultIgnored := shortLived || r.Release.Pending // see Role.WasMasterFor
	switch {
	case t.To.Holds() && r.State.Holds():
		next.MasterSince = r.MasterSince
	case t.To.Holds():
		next.MasterSince = next.Since
	case r.State.Holds():
		next.WasMasterFor = t.At.Sub(r.MasterSince)
	case r.State == vrrp.Init && faultIgnored:
		next.WasMasterFor = r.WasMasterFor
	}

	linkIsBack := t.Reason == vrrp.ReasonLinkUp || t.Reason == vrrp.ReasonGroupFit
	if linkIsBack && r.State == vrrp.Init && r.WasMasterFor > 0 && !r.Flaps {
		next.Silent = t.At.Sub(r.Since)
	}

	if r.givesWay() {
		next.Release.Began = r.Release.Began
	}
	losesRole := r.Holds() && !t.To.Holds()
	if e.Held && losesRole && r.keepsAddresses(v, e) {
		next.Release.Pending = true
		next.Release.Announced = r.Release.Announced
		timeout := ReleaseTimeout
		if e.Reports || cannotAdvertise(t.Reason) {
			timeout = MoveTimeout
		}
		if t.Reason == vrrp.ReasonStalled {
			timeout += 4 * v.Interval // if there is no other master, this node is master again before that
		}
		next.Release.Ends = timex.Earlier(r.Release.Ends, now.Add(timeout))
	}
	return next
}

// keepsAddresses reports whether a router that loses its role keeps the addresses for now, because a living
// master has yet to announce them. The master announces them only when it has the addresses and the IPVS services, so
// no packet is lost. After any other loss of the role, the addresses are removed at once, unless units still need them.
func (r Role) keepsAddresses(v *config.VRRP, e RoleEvent) bool {
	t := e.Transition
	switch t.Reason {
	case vrrp.ReasonSuccessor, vrrp.ReasonHigherPriority, vrrp.ReasonHigherAddress,
		vrrp.ReasonSeniority, vrrp.ReasonGroupYielded:
		return true
	case vrrp.ReasonStart:
		// After a reload, the router that replaces this one has begun to listen.
		return r.Release.Pending
	case vrrp.ReasonStalled:
		// A new master may still have to announce the addresses, unless it did so while this node was
		// silent. If there is no new master, this node becomes master again. A virtual MAC address is removed
		// at once, because it must not be in two places.
		silentSince := t.At.Add(-t.Silent)
		awaitsAnnouncement := e.Announced.Before(silentSince)
		return awaitsAnnouncement && !v.VMAC
	case vrrp.ReasonLinkDown, vrrp.ReasonNoSource:
		// No other node is master yet, and units that stop may need the addresses. Once the link works again, there may
		// be a new master, so the addresses are removed at once. They are also removed at once if some are on another
		// interface, because the link of that interface might work.
		if !e.Units || v.VMAC {
			return false
		}
		allOnOneInterface := len(v.Interfaces()) == 1
		return t.Reason == vrrp.ReasonNoSource || allOnOneInterface
	}
	return false
}

// releaseDelay returns how long the addresses stay after the first announcement of the new master.
func (r Role) releaseDelay(v *config.VRRP) time.Duration {
	switch {
	case v.VMAC:
		return mutedReleaseDelay
	case r.Reason == vrrp.ReasonStalled:
		return ReleaseDelay
	}
	return longestReleaseDelay
}

// decides reports whether a state shows which node is master.
func decides(state vrrp.State, master netip.Addr, reason vrrp.Reason) bool {
	switch state {
	case vrrp.Master, vrrp.Leaving:
		return true
	case vrrp.Backup:
		return master.IsValid()
	}
	starting := reason == vrrp.ReasonStart || reason == ""
	return !starting
}

// ReportedRole returns the role that a speaker reports to a director that has just started.
func ReportedRole(s vrrp.RouterStatus) Role {
	r := Role{
		State:     s.State,
		Master:    s.Master,
		Since:     s.Since,
		Epoch:     s.Since,
		Reason:    s.Reason,
		Interval:  s.Interval,
		Ceded:     s.Ceded,
		Displaced: s.Displaced,
		Decided:   decides(s.State, s.Master, s.Reason),
		Release:   Release{Began: s.Since},
	}
	if s.State.Holds() {
		r.MasterSince = s.Since
	}
	if s.Heard != nil && s.State == vrrp.Backup {
		r.Interval = s.Heard.Interval
	}
	return r
}

// EndedRole returns the role of a router that has stopped.
func EndedRole(reason vrrp.Reason, now time.Time) Role {
	return Role{State: vrrp.Init, Reason: reason, Since: now, Decided: true}
}
