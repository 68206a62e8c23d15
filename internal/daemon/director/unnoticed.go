package director

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/vrrp"
)

// If the network between two directors loses all packets, both are master. Unless their beacons get through, neither
// notices the other. Clients that can reach both use the director that took over, because it announced the addresses
// last. When the network works again, the previous master may stay master, so it has to announce its addresses once
// more. It does so
//
//   - when the director that took over has been silent for unnoticedAfter, because a later crash of that director would
//     remain unnoticed
//   - when it hears that director again. That director may have crashed and restarted, while clients still use its MAC
//     address.
//
// If the other director was not master, these announcements change nothing.

// unnoticedAfter is longer than the announcements after a takeover, so that clients change their master only once.
const unnoticedAfter = 8 * time.Second

// outlast announces the addresses of this master again once another director has been silent for unnoticedAfter.
func (d *Director) outlast(now time.Time) {
	for _, p := range d.trusted(now) {
		if due := p.Last.Add(unnoticedAfter); !now.Before(due) {
			d.reannounce(now, func(r desired.Role) bool { return r.MasterSince.Before(p.Last) && r.Epoch.Before(due) })
		}
	}
}

// welcome announces the addresses of this master again after a message from another director. It does so if that director
// was silent until now, or if its configuration has just gained our addresses. The parameter before lists the directors
// that were known before the message.
func (d *Director) welcome(now time.Time, before []peer.Peer) {
	back := func(p peer.Peer) bool { return p.At.Equal(now) && !heardIn(before, p, now) }
	// A director that has just got an address did not listen for its announcement.
	extended := func(p peer.Peer) bool {
		return p.At.Equal(now) && p.Config == d.config.Digest() && slices.ContainsFunc(before, func(b peer.Peer) bool {
			return b.Run == p.Run && b.Config != p.Config && len(b.Addresses) > 0 && !slices.Equal(b.Addresses, d.config.VIPs())
		})
	}
	if others := d.trusted(now); slices.ContainsFunc(others, back) || slices.ContainsFunc(others, extended) {
		// Forged messages must not cause endless announcements.
		d.reannounce(now, func(r desired.Role) bool { return now.Sub(r.Epoch) > peer.Every })
	}
}

// heardIn reports whether the list contains the same director process as p, in an entry that is not silent.
func heardIn(list []peer.Peer, p peer.Peer, now time.Time) bool {
	return slices.ContainsFunc(list, func(q peer.Peer) bool { return q.Run == p.Run && !q.Silent(now) })
}

// reannounce announces the addresses of the routers of which this node is master, if the function needed returns true for
// their role.
func (d *Director) reannounce(now time.Time, needed func(desired.Role) bool) {
	for name, role := range d.roles.of {
		if role.State == vrrp.Master && needed(role) {
			d.roles.change(name, desired.RoleEvent{Reannounce: true}, now)
		}
	}
}
