package director

import (
	"maps"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/desired"
	"github.com/haldir-lb/haldir/internal/peer"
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

// beacons owns the masters whose beacons arrive.
type beacons struct {
	from map[string]remoteMaster // by node
	at   time.Time               // when watchBeacons is due; zero while no beacons are sent or received
}

// remoteMaster is a director whose beacons arrive.
type remoteMaster struct {
	ifname      string
	address     netip.Addr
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
	d.beacons.from[b.Node] = remoteMaster{datagram.Interface, datagram.From, b.Routers, before.first, now}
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
	missed := d.missed(now, overdue)
	d.beacons.at = time.Time{}
	if len(d.beacons.from) > 0 || len(missed) > 0 && own.Routers > 0 {
		d.beacons.at = now.Add(every)
	}
	for _, m := range missed {
		if own.Routers > 0 && m.address.Is4() {
			d.Peers.SendBeacon(own, m.ifname, m.address)
		}
	}
}

// missed returns the directors that need beacons, by node: those without a message since overdue, or since their own
// beacons began.
func (d *Director) missed(now, overdue time.Time) map[string]remoteMaster {
	missed := maps.Clone(d.beacons.from)
	for _, p := range d.trusted(now) {
		if p.Last.Before(desired.Later(overdue, d.beacons.from[p.Node].first)) {
			missed[p.Node] = remoteMaster{ifname: p.Interface, address: p.From}
		} else {
			delete(missed, p.Node)
		}
	}
	return missed
}
