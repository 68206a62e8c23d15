package splitbrain

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/vrrp"
)

// Two masters that do not hear each other may still both reach the gateway, which sends all clients to one of them. So
// a director sends beacons through the gateway to each director whose messages are overdue. When the beacons of another
// director stop, a master announces its addresses again. Beacons change no role, so they need no signature.

const (
	// overdueAfter is how long a director may be silent before its messages count as overdue.
	overdueAfter = peermsg.Every * 3 / 2
	// lostBeacons is how many beacons in a row may be lost.
	lostBeacons = 2
	// maxSenders is how many senders of beacons are remembered, besides the known directors.
	maxSenders = 8
)

// beacons holds the senders and the receivers of beacons. Its maps are keyed by node name.
type beacons struct {
	from  map[string]beaconSender // the directors whose beacons arrive
	known map[string]Location     // the directors that were heard, also before a reboot; replaced as a whole
	due   time.Time               // when watchBeacons runs next; zero while no beacons are sent or received
}

// Location is where another director is.
type Location struct {
	Interface string     `json:"interface"`
	Address   netip.Addr `json:"address"`
}

// Beacon is a beacon to send.
type Beacon struct {
	peermsg.Beacon
	To Location
}

// beaconSender is a director whose beacons arrive.
type beaconSender struct {
	Location
	routers     int       // how many routers it is master of
	first, last time.Time // when its first and its last beacon arrived
}

// Directors returns where the other directors were last heard, by node name. The caller must not change the map.
func (d *Detector) Directors() map[string]Location { return d.beacons.known }

// Beacon records a beacon. The first beacon from a director is answered at once.
func (d *Detector) Beacon(v nodeview.View, b peermsg.Beacon, from Location) {
	before, seenBefore := d.beacons.from[b.Node]
	if !seenBefore {
		_, known := d.beacons.known[b.Node]
		if !known && len(d.beacons.from) >= maxSenders {
			return // forged beacons must neither fill the memory nor displace those of a director
		}
		before.first = v.Now
		d.beacons.due = v.Now
	}
	d.beacons.from[b.Node] = beaconSender{
		Location: from,
		routers:  b.Routers,
		first:    before.first,
		last:     v.Now,
	}
	if b.Routers < before.routers {
		d.winClientsBack(v)
	}

	heard := slices.ContainsFunc(v.Alive(), func(p peermsg.Peer) bool { return p.Node == b.Node })
	// A beacon names no routers, so it proves a split brain only if its sender is master of all routers.
	masterOfAll := b.Routers >= len(v.Own)
	fromKnownPlace := d.beacons.known[b.Node] == from
	if heard || !masterOfAll || !fromKnownPlace {
		return
	}
	for name, r := range d.mutableOthers() {
		begins := r.recordEvidence(v.Now, from.Address.String(), eligibility.ByBeacons)
		if begins {
			d.reportBegin(name, r, v.Now)
		}
	}
}

// winClientsBack announces the addresses again, because another director may have had them.
func (d *Detector) winClientsBack(v nodeview.View) {
	// Forged beacons must not cause continuous announcements.
	pauseIsOver := func(r desired.Role) bool { return v.Now.Sub(r.Epoch) >= urgentInterval }
	d.reannounce(v, pauseIsOver)
}

// watchBeacons notices the directors whose beacons have stopped, and adds this node's beacons to the work.
func (d *Detector) watchBeacons(v nodeview.View) {
	own := peermsg.Beacon{Node: v.Config.Node}
	overdue := v.Now.Add(-overdueAfter)
	for _, role := range v.Roles {
		if role.State.Holds() {
			own.Routers++
		}
		if role.State == vrrp.Master && role.Reason == vrrp.ReasonMasterDown {
			overdue = timex.Later(overdue, role.MasterSince) // the previous master might still be master
		}
	}

	interval := max(urgentInterval, v.Interval)
	beaconTimeout := (lostBeacons + 1) * interval
	for name, sender := range d.beacons.from {
		if v.Now.Sub(sender.last) > beaconTimeout {
			delete(d.beacons.from, name)
			d.winClientsBack(v)
		}
	}

	d.beacons.remember(v.Peers, v.Nodes)
	missed := d.beacons.missed(v.Peers, overdue)
	for to := range missed {
		d.work.Beacons = append(d.work.Beacons, Beacon{Beacon: own, To: to})
	}
	d.beacons.due = time.Time{}
	if len(d.beacons.from) > 0 || len(missed) > 0 {
		d.beacons.due = v.Now.Add(interval)
	}
}

// missed returns the directors that need beacons. A director needs them if it has sent no message since the time
// overdue, or none since its own beacons began.
func (b *beacons) missed(trusted []peermsg.Peer, overdue time.Time) map[Location]bool {
	missed := make(map[Location]bool)
	for _, l := range b.known {
		missed[l] = true
	}
	for _, sender := range b.from {
		missed[sender.Location] = true
	}
	for _, p := range trusted {
		sender := b.from[p.Node]
		expectedSince := timex.Later(overdue, sender.first)
		if !p.Last.Before(expectedSince) {
			delete(missed, sender.Location)
			delete(missed, Location{p.Interface, p.From})
		}
	}
	return missed
}

// remember records where the other directors are. It forgets directors that the configuration no longer names. If the
// configuration names no nodes, it forgets directors that another director has replaced.
func (b *beacons) remember(trusted []peermsg.Peer, named []string) {
	known := make(map[string]Location)
	nothingBetter := len(named) == 0 && len(trusted) == 0
	for name, l := range b.known {
		if slices.Contains(named, name) || nothingBetter {
			known[name] = l
		}
	}
	for _, p := range trusted {
		if p.From.Is4() {
			known[p.Node] = Location{p.Interface, p.From}
		}
	}
	b.known = known
}
