package director

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// clockFormat is how the journal shows the start and the end of a split brain.
const clockFormat = "15:04:05.000"

const (
	// maxQueries is how many queries may run at the same time.
	maxQueries = 4
	// maxQueryAddresses is the maximum number of addresses in one query. Each address costs a few frames that every host
	// of the segment has to read.
	maxQueryAddresses = 32
)

// splitBrain owns what this node knows of second masters. There are four kinds of evidence: their adverts
// (recordOtherMaster), other hosts that answer for our addresses by ARP or neighbour discovery (findClaimants),
// beacons (hearBeacon), and the roles that other directors report (compareMasterships).
type splitBrain struct {
	others  map[string]*otherMaster // by the name of the virtual router
	queries int                     // the number of running queries
}

// query asks which other hosts have the addresses of some routers on one interface.
type query struct {
	ifname    string
	wait      time.Duration
	routers   []string
	addresses []netip.Addr // one of each router, all of the same family
	directors []netip.Addr // the known addresses of the other directors
}

// recordOtherMaster records the evidence of a second master that a transition contains.
func (d *Director) recordOtherMaster(t vrrp.Transition) {
	now := time.Now()
	r := d.otherMasterOf(t.Router)
	if t.Reason == vrrp.ReasonRival && r.seen(now, t.Master.String(), status.ByAdverts) {
		d.splitBrainBegan(t.Router, r)
	}
	d.endSplitBrain(t.Router, r, now)
}

// otherMasterOf returns the evidence of a second master of a router, updated for the present role of this node.
func (d *Director) otherMasterOf(router string) *otherMaster {
	r := d.splitBrain.others[router]
	if r == nil {
		r = &otherMaster{}
		d.splitBrain.others[router] = r
	}
	r.enter(d.roles.of[router], d.roles.router(router).Interval)
	return r
}

// suspect schedules a query for each of these routers, because another host has claimed one of their addresses.
func (s *splitBrain) suspect(routers []string, now time.Time) {
	for _, name := range routers {
		if r := s.others[name]; r != nil {
			r.suspect(now)
		}
	}
}

// next returns the next time at which a query is due or a second master counts as gone. Zero means never.
func (s *splitBrain) next() (next time.Time) {
	if s.queries == maxQueries {
		return next // a running query must end first
	}
	for _, r := range s.others {
		next = desired.Earlier(next, r.next())
	}
	return next
}

// startQueries starts the queries that are due.
func (d *Director) startQueries(now time.Time) {
	var due []query
	for name, r := range d.splitBrain.others {
		if !reached(r.queryAt, now) {
			continue
		}
		v := d.roles.router(name)
		if len(v.Addresses) == 0 || v.Move != nil { // a cloud ignores ARP, and two nodes have its addresses during a handover
			r.queryAt = time.Time{}
			continue
		}
		address := v.Addresses[r.queries%len(v.Addresses)].Addr()
		ifname := v.InterfaceOf(address)
		n := slices.IndexFunc(due, func(q query) bool {
			return q.ifname == ifname && q.addresses[0].Is4() == address.Is4() && len(q.routers) < maxQueryAddresses
		})
		if n < 0 {
			if d.splitBrain.queries+len(due) == maxQueries {
				continue // until another query has ended
			}
			n, due = len(due), append(due, query{ifname: ifname})
		}
		q := &due[n]
		q.wait, q.routers, q.addresses = max(q.wait, r.queryTimeout()), append(q.routers, name), append(q.addresses, address)
		r.queryStarted(len(v.Addresses))
	}
	d.splitBrain.queries += len(due)
	for _, q := range due {
		q.directors = d.directorsOf(q)
		d.parts.Go(func() { d.findClaimants(q) })
	}
}

// watchForMasters ends the split brains that are over, and starts the queries that are due.
func (d *Director) watchForMasters(now time.Time) {
	for name, r := range d.splitBrain.others {
		d.endSplitBrain(name, r, now)
		if _, exists := d.roles.of[name]; !exists {
			delete(d.splitBrain.others, name)
		}
	}
	d.startQueries(now)
}

// directorsOf returns the addresses of other directors that a query can ask for.
func (d *Director) directorsOf(q query) []netip.Addr {
	all := append(slicesx.Map(d.peers.book.Peers(time.Now()), func(p peer.Peer) netip.Addr { return p.From.Unmap() }), d.peers.masters...)
	slices.SortFunc(all, netip.Addr.Compare)
	all = slices.DeleteFunc(slices.Compact(all), func(a netip.Addr) bool { return a.Is4() != q.addresses[0].Is4() })
	return all[:min(len(all), maxQueryAddresses)]
}

// findClaimants runs a query outside the loop, and records the answers.
func (d *Director) findClaimants(q query) {
	claimants, err := d.Host.Claimants(d.background, q.ifname, q.addresses, q.wait)
	directors := make(map[string]netip.Addr) // by MAC address
	if len(claimants) > 0 && len(q.directors) > 0 {
		macs, _ := d.Host.Claimants(d.background, q.ifname, q.directors, q.wait) // without an answer, the name is unknown
		for address, mac := range macs {
			directors[mac] = address
		}
	}
	_ = d.do(d.background, func() {
		now := time.Now()
		d.splitBrain.queries--
		if err != nil {
			d.Log.Debug("cannot query which hosts have our addresses", "addresses", q.addresses, "error", err)
		}
		for i, name := range q.routers {
			claimant := claimants[q.addresses[i]]
			if r := d.splitBrain.others[name]; r != nil {
				if err == nil && r.stoppedAnswering(now, claimant) {
					d.roles.change(name, desired.RoleEvent{Reannounce: true}, now)
				}
				if director := directors[claimant]; claimant != "" {
					if director.IsValid() || claimant != r.With { // keep the known director if one answer is lost
						r.Director = director
					}
					r.Address = q.addresses[i]
				}
				if r.queryEnded(now, claimant, len(d.index().own)) {
					d.splitBrainBegan(name, r)
				}
			}
			// After a stall this node keeps its addresses for a while. It may have missed the new master's announcement.
			if claimant != "" && d.roles.of[name].Reason == vrrp.ReasonStalled {
				d.roles.change(name, desired.RoleEvent{Announced: now}, now)
			}
		}
	})
}

func (d *Director) splitBrainBegan(router string, r *otherMaster) {
	d.Log.Error("split brain: another host has our addresses too", "router", router, "with", r.With, "evidence", r.Evidence)
	d.happened(journal.Event{
		At: r.Since, Kind: journal.KindSplitBrain, Subject: router, To: "began", Reason: r.Evidence, Detail: "with " + r.With,
	})
}

// endSplitBrain reports the end of a split brain if it is over. If this node stays master, it announces its
// addresses again: hosts may have learned the MAC address of the second master.
func (d *Director) endSplitBrain(router string, r *otherMaster, now time.Time) {
	began, ended := r.Since, r.end(now)
	if !r.over(now) {
		return
	}
	role := d.roles.of[router]
	outcome := "this node gave way: " + string(role.Reason)
	switch role.State {
	case vrrp.Init:
		outcome = "this node left the election: " + string(role.Reason)
	case vrrp.Master:
		d.roles.change(router, desired.RoleEvent{Reannounce: true}, now)
		outcome = "this node stays master and announces its addresses again"
		d.update()
		d.repeatMasterHooks(router)
	}
	d.Log.Warn("split brain is over", "router", router, "outcome", outcome)
	d.happened(journal.Event{
		At: now, Kind: journal.KindSplitBrain, Subject: router, To: "over", Reason: outcome,
		Detail: fmt.Sprintf("it lasted %v, from %s to %s", max(0, ended.Sub(began)).Round(time.Millisecond), began.Format(clockFormat), ended.Format(clockFormat)),
	})
}

// compareMasterships compares the roles of this node with those that another director has just reported. If the other
// node was master at the same time and has resigned, this node announces its addresses again, because hosts may have
// learned the other MAC address. If this node resigned at the first advert of a master with a higher priority, only the
// report of that master shows whether both nodes were master before.
//
// The first message of a director that was silent before does not count, because it may be a repetition of an earlier
// message, with outdated times. Its next message follows at once.
func (d *Director) compareMasterships(now time.Time, before []peer.Peer) {
	for _, p := range d.trusted(now) {
		if !heardIn(before, p, now) || !p.At.Equal(now) {
			continue
		}
		for _, theirs := range p.Routers {
			r, since := d.splitBrain.others[theirs.Name], now.Add(-time.Duration(theirs.For)*time.Millisecond)
			switch {
			case r == nil || theirs.State == vrrp.Leaving.String():
			case theirs.State != vrrp.Master.String():
				r.reported(since.Add(-time.Duration(theirs.Led)*time.Millisecond), since)
				if r.released(since, theirs.Led > 0) {
					d.roles.change(theirs.Name, desired.RoleEvent{Reannounce: true}, now)
				}
			case d.roles.of[theirs.Name].State == vrrp.Backup:
				d.reportOverlap(theirs.Name, p.Node, r.overlap(since), now)
			}
		}
	}
}

// reportOverlap logs and journals how long another node was master at the same time as this node. It does nothing if
// overlap is zero.
func (d *Director) reportOverlap(router, node string, overlap time.Duration, now time.Time) {
	if overlap == 0 {
		return
	}
	overlap = overlap.Round(time.Millisecond)
	d.Log.Warn("split brain, discovered after its end: another node was master too", "router", router, "with", node, "for", overlap)
	d.happened(journal.Event{
		At: now, Kind: journal.KindSplitBrain, Subject: router, To: "over", Reason: "this node gave way when it heard of it",
		Detail: fmt.Sprintf("with %s, it lasted %v", node, overlap),
	})
}
