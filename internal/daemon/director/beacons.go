package director

import (
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/vrrp"
)

// Two masters that do not hear each other may still both reach the gateway, which sends all clients to one of them. So
// a director sends beacons through the gateway to each director whose messages are overdue. When the beacons of another
// director stop, a master announces its addresses again. Beacons change no role, so they need no signature.

const (
	// overdueAfter is how long a director may be silent before its messages count as overdue.
	overdueAfter = peer.Every * 3 / 2
	// lostBeacons is how many beacons in a row may be lost.
	lostBeacons = 2
)

// beacons owns the senders and the receivers of beacons. Its maps are keyed by node name.
type beacons struct {
	from  map[string]beaconSender
	known map[string]location // the directors that were heard, also before a reboot; replaced as a whole
	at    time.Time           // when watchBeacons is due; zero while no beacons are sent or received
}

// location is where another director is.
type location struct {
	Interface string     `json:"interface"`
	Address   netip.Addr `json:"address"`
}

// beaconSender is a director whose beacons arrive.
type beaconSender struct {
	location
	routers     int       // how many routers it is master of
	first, last time.Time // when its first and its last beacon arrived
}

func directorsPath(stateDir string) string { return filepath.Join(stateDir, "directors.json") }

// hearBeacon records a beacon. The first beacon from a director is answered at once.
func (d *Director) hearBeacon(now time.Time, b peer.Beacon, from location) {
	before, again := d.beacons.from[b.Node]
	if !again {
		if _, known := d.beacons.known[b.Node]; !known && len(d.beacons.from) >= maxMasters {
			return // forged beacons must neither fill the memory nor displace those of a director
		}
		before.first, d.beacons.at = now, now
	}
	d.beacons.from[b.Node] = beaconSender{from, b.Routers, before.first, now}
	if b.Routers < before.routers {
		d.winClientsBack(now)
	}
	// A beacon names no routers, so it proves a split brain only if its sender is master of all routers.
	heard := slices.ContainsFunc(d.alive(now), func(p peer.Peer) bool { return p.Node == b.Node })
	if heard || b.Routers < len(d.index().own) || d.beacons.known[b.Node] != from {
		return
	}
	for name, r := range d.splitBrain.others {
		if r.seen(now, from.Address.String(), status.ByBeacons) {
			d.splitBrainBegan(name, r)
		}
	}
}

// winClientsBack announces the addresses again, because another director may have had them.
func (d *Director) winClientsBack(now time.Time) {
	// Forged beacons must not cause continuous announcements.
	d.reannounce(now, func(r desired.Role) bool { return now.Sub(r.Epoch) >= splitBrainQueryEvery })
}

// watchBeacons notices the directors whose beacons have stopped, and sends this node's beacons.
func (d *Director) watchBeacons(now time.Time) {
	own := peer.Beacon{Node: d.config.Node}
	overdue := now.Add(-overdueAfter)
	for _, role := range d.roles.of {
		if role.State.Holds() {
			own.Routers++
		}
		if role.State == vrrp.Master && role.Reason == vrrp.ReasonMasterDown {
			overdue = desired.Later(overdue, role.MasterSince) // the previous master might still be master
		}
	}
	every := max(splitBrainQueryEvery, d.index().interval)
	for node, sender := range d.beacons.from {
		if now.Sub(sender.last) > (lostBeacons+1)*every {
			delete(d.beacons.from, node)
			d.winClientsBack(now)
		}
	}
	trusted := d.trusted(now)
	d.rememberDirectors(trusted)
	missed := d.beacons.missed(trusted, overdue)
	for to := range missed {
		d.Peers.SendBeacon(own, to.Interface, to.Address)
	}
	d.beacons.at = time.Time{}
	if len(d.beacons.from)+len(missed) > 0 {
		d.beacons.at = now.Add(every)
	}
}

// missed returns the directors that need beacons. A director needs them if it has sent no message since the time
// overdue, or none since its own beacons began.
func (b *beacons) missed(trusted []peer.Peer, overdue time.Time) map[location]bool {
	missed := make(map[location]bool)
	for _, l := range b.known {
		missed[l] = true
	}
	for _, sender := range b.from {
		missed[sender.location] = true
	}
	for _, p := range trusted {
		if sender := b.from[p.Node]; !p.Last.Before(desired.Later(overdue, sender.first)) {
			delete(missed, sender.location)
			delete(missed, location{p.Interface, p.From})
		}
	}
	return missed
}

// rememberDirectors records where the other directors are. It forgets directors that the configuration no longer names.
// If the configuration names no nodes, it forgets directors that another director has replaced.
func (d *Director) rememberDirectors(trusted []peer.Peer) {
	known, named := make(map[string]location), d.index().nodes
	for node, l := range d.beacons.known {
		if slices.Contains(named, node) || len(named)+len(trusted) == 0 {
			known[node] = l
		}
	}
	for _, p := range trusted {
		if p.From.Is4() {
			known[p.Node] = location{p.Interface, p.From}
		}
	}
	if !maps.Equal(known, d.beacons.known) {
		d.beacons.known = known
		d.saveSoon()
	}
}
