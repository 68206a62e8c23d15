package director

import (
	"maps"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/haldir-lb/haldir/internal/desired"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/vrrp"
)

// Two masters that do not hear each other may still both reach the gateway, which sends all clients to one of them. So
// a master sends beacons through the gateway to each director that it misses. When the beacons of another master stop,
// this one announces its addresses again. That is all that a beacon can cause, so it needs no signature.

const (
	// overdueAfter is the time after its last message when a director is missed.
	overdueAfter = peer.Every * 3 / 2
	// lostBeacons is how many beacons in a row may be lost.
	lostBeacons = 2
)

// beacons owns the senders and the receivers of beacons. The key of its maps is the name of the node.
type beacons struct {
	from map[string]remoteMaster
	// known has the directors that were heard since the start of this node. It is saved for the next director process.
	known map[string]location
	at    time.Time // when watchBeacons is due; zero while no beacons are sent or received
}

// location is where another director is.
type location struct {
	Interface string     `json:"interface"`
	Address   netip.Addr `json:"address"`
}

// remoteMaster is a director whose beacons arrive.
type remoteMaster struct {
	location
	routers     int
	first, last time.Time // of its beacons
}

// hearBeacon records a beacon. The first one of a master is answered at once.
func (d *Director) hearBeacon(now time.Time, b peer.Beacon, datagram peer.Datagram) {
	before, known := d.beacons.from[b.Node]
	if !known {
		if len(d.beacons.from) == maxMasters {
			return
		}
		before.first, d.beacons.at = now, now
	}
	d.beacons.from[b.Node] = remoteMaster{location{datagram.Interface, datagram.From}, b.Routers, before.first, now}
	if b.Routers < before.routers {
		d.winClientsBack(now)
	}
}

// winClientsBack announces the addresses again, because another master no longer has them.
func (d *Director) winClientsBack(now time.Time) {
	// Forged beacons must not cause announcements without a pause.
	d.reannounce(now, func(r desired.Role) bool { return now.Sub(r.Epoch) >= splitBrainQueryEvery })
}

// watchBeacons notices the masters whose beacons have stopped, and sends those of this node.
func (d *Director) watchBeacons(now time.Time) {
	own := peer.Beacon{Node: d.config.Node}
	overdue := now.Add(-overdueAfter)
	for _, role := range d.roles.of {
		if role.State.Holds() {
			own.Routers++
		}
		if role.State == vrrp.Master && role.Reason == vrrp.ReasonMasterDown {
			overdue = desired.Later(overdue, role.MasterSince) // the previous master may still be one
		}
	}
	every := max(splitBrainQueryEvery, d.index().interval)
	for node, m := range d.beacons.from {
		if now.Sub(m.last) > (lostBeacons+1)*every {
			delete(d.beacons.from, node)
			d.winClientsBack(now)
		}
	}
	trusted := d.trusted(now)
	d.rememberDirectors(trusted)
	missed := d.beacons.missed(trusted, overdue)
	if own.Routers == 0 {
		clear(missed)
	}
	for to := range missed {
		d.Peers.SendBeacon(own, to.Interface, to.Address)
	}
	d.beacons.at = time.Time{}
	if len(d.beacons.from)+len(missed) > 0 {
		d.beacons.at = now.Add(every)
	}
}

// missed returns the directors that need beacons: those without a message since overdue, or since their own beacons
// began.
func (b *beacons) missed(trusted []peer.Peer, overdue time.Time) map[location]bool {
	missed := make(map[location]bool)
	for _, l := range b.known {
		missed[l] = true
	}
	for _, m := range b.from {
		missed[m.location] = true
	}
	for _, p := range trusted {
		if m := b.from[p.Node]; !p.Last.Before(desired.Later(overdue, m.first)) {
			delete(missed, m.location)
			delete(missed, location{p.Interface, p.From})
		}
	}
	return missed
}

func (d *Director) directorsPath() string { return filepath.Join(d.RunDir, "directors.json") }

// rememberDirectors records where the other directors are, and saves that if it has changed.
func (d *Director) rememberDirectors(trusted []peer.Peer) {
	known := make(map[string]location)
	maps.Copy(known, d.beacons.known)
	for _, p := range trusted {
		if _, listed := known[p.Node]; p.From.Is4() && (listed || len(known) < maxMasters) {
			known[p.Node] = location{p.Interface, p.From}
		}
	}
	if maps.Equal(known, d.beacons.known) {
		return
	}
	d.beacons.known = known
	if err := statefile.Save(d.directorsPath(), known); err != nil {
		d.Log.Error("cannot save the addresses of the other directors", "error", err)
	}
}
