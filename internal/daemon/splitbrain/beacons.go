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

// Two masters that can't hear each other may both still reach the gateway, which sends all clients to one of them. So
// when another node's messages are overdue, we send it beacons through the gateway. If that node's beacons stop, it may
// have died while it had the clients, so a master announces its VIPs again. Beacons never change a role, which is why
// they don't need a signature.

const (
	// overdueAfter is how long another node's messages may be missing before we start sending it beacons.
	overdueAfter = peermsg.Every * 3 / 2
	// lostBeacons is how many beacons in a row may be lost before we assume that their sender has stopped.
	lostBeacons = 2
	// maxSenders is the number of tracked beacon senders at which we start ignoring new ones, unless they're known
	// nodes.
	maxSenders = 8
)

// beacons tracks which nodes send us beacons (packets routed through the gateway when messages don't arrive) and which
// nodes we can send them to. Its maps are keyed by node name.
type beacons struct {
	from  map[string]beaconSender // the nodes whose beacons are arriving
	known map[string]Location     // the nodes we've heard, even before a reboot; never modified, only replaced
	due   time.Time               // when watchBeacons runs next; zero while no beacons are sent or received
}

// Location is how to reach another node: its address, and the interface on which we heard it.
type Location struct {
	Interface string     `json:"interface"`
	Address   netip.Addr `json:"address"`
}

// Beacon is a packet that the director should send to another node through the default gateway, to show that this node
// is still running.
type Beacon struct {
	peermsg.Beacon
	To Location
}

// beaconSender is another node whose beacons are arriving.
type beaconSender struct {
	Location
	routers     int       // how many virtual routers it says it's master of
	first, last time.Time // when its first and its latest beacon arrived
}

// Directors returns where each of the other nodes was last heard, by node name. The director saves it and passes it to
// New in the next process. The caller must not modify the map.
func (d *Detector) Directors() map[string]Location { return d.beacons.known }

// Beacon records a beacon from another node, which may be evidence of a split brain. A node's first beacon is answered
// immediately.
func (d *Detector) Beacon(v nodeview.View, b peermsg.Beacon, from Location) {
	before, seenBefore := d.beacons.from[b.Node]
	if !seenBefore {
		_, known := d.beacons.known[b.Node]
		if !known && len(d.beacons.from) >= maxSenders {
			return // forged beacons must not fill up memory or displace a real node's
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
	// The sender has given up a virtual router, and clients may still be using its MAC address.
	if b.Routers < before.routers {
		d.winClientsBack(v)
	}

	heard := slices.ContainsFunc(v.Alive(), func(p peermsg.Peer) bool { return p.Node == b.Node })
	// A beacon only counts virtual routers without naming them, so it proves a split brain only if its sender is master
	// of all of them.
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

// winClientsBack announces this master's VIPs again, because clients may be using another node that no longer holds
// them.
func (d *Detector) winClientsBack(v nodeview.View) {
	// Forged beacons must not cause continuous announcements.
	pauseIsOver := func(r desired.Role) bool { return v.Now.Sub(r.Epoch) >= urgentInterval }
	d.reannounce(v, pauseIsOver)
}

// watchBeacons announces the VIPs again if another node's beacons have stopped, adds the beacons that this node should
// send to d.work, and schedules its own next run.
func (d *Detector) watchBeacons(v nodeview.View) {
	own := peermsg.Beacon{Node: v.Config.Node}
	overdue := v.Now.Add(-overdueAfter)
	for _, role := range v.Roles {
		if role.State.Holds() {
			own.Routers++
		}
		if role.State == vrrp.Master && role.Reason == vrrp.ReasonMasterDown {
			// We took over because the adverts stopped, but the previous master might still be running. So send it
			// beacons unless we've had a message since the takeover.
			overdue = timex.Later(overdue, role.MasterSince)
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

// missed returns the locations of the nodes that we should send beacons to. A node needs them if we've had no message
// from it since the time overdue, or none since its own beacons began. trusted holds each node's last message.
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

// remember updates b.known with the IPv4 locations that the trusted messages came from, and forgets the nodes that
// aren't in named, the config's list of nodes. If the config names no nodes, it keeps the old locations until there's a
// trusted sender to replace them.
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
