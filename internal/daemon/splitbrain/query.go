package splitbrain

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// maxQueries is how many queries may run at the same time.
	maxQueries = 4
	// maxQueryAddresses is the maximum number of addresses in one query. Each address costs a few frames that every
	// host of the segment has to read.
	maxQueryAddresses = 32
)

// Query asks which other hosts have the addresses of some routers on one interface.
type Query struct {
	Interface string
	Timeout   time.Duration
	Addresses []netip.Addr // one of each router, all of the same family
	// Directors are the known addresses of the other directors. If a host answers, their MAC addresses show whether
	// it is one of them.
	Directors []netip.Addr

	servers []netip.Addr            // real servers of the same family
	virtual map[netip.Addr][]string // its keys are all virtual addresses; see nodeview.Index.Holders
	routers []string                // the router of each entry of Addresses
}

// Known returns the addresses whose answers identify a claimant: those of the directors and real servers, and one of
// this host. A station that answers for that one answers in the name of others, as the network of some clouds does
// for every address.
func (q Query) Known(present []netif.PresentAddress) []netip.Addr {
	all := slicesx.Include(slices.Clone(q.Directors), q.servers...)
	own, found := slicesx.Find(present, func(p netif.PresentAddress) bool {
		a := p.Prefix.Addr()
		isVirtual := p.Ours || q.virtual[a] != nil
		return !isVirtual && q.covers(p.Interface, a)
	})
	isOwn := func(a netip.Addr) bool {
		return slices.ContainsFunc(present, func(p netif.PresentAddress) bool {
			return p.Prefix.Addr() == a
		})
	}
	all = slices.DeleteFunc(all, isOwn)
	if found {
		all = append(all, own.Prefix.Addr())
	}
	return all
}

// covers reports whether the query is for the given interface, and for the family of the address.
func (q Query) covers(ifname string, address netip.Addr) bool {
	return q.Interface == ifname && q.Addresses[0].Is4() == address.Is4()
}

// serversOf returns the addresses of some real servers in one family.
func serversOf(v nodeview.View, ipv4 bool) (some []netip.Addr) {
	for _, a := range v.Reals() {
		if a.Is4() == ipv4 && len(some) < maxQueryAddresses {
			some = append(some, a)
		}
	}
	return some
}

// Answer is the result of a query.
type Answer struct {
	Query Query
	// Claimants and Known have the MAC address of each host that answered for an address of the query, or of
	// Query.Known.
	Claimants, Known map[netip.Addr]string
	Err              error
}

// Suspect schedules a query for each of these routers, because another host has claimed one of their addresses.
func (d *Detector) Suspect(routers []string, now time.Time) {
	for _, name := range routers {
		r := d.others[name]
		if r == nil {
			continue
		}
		r.suspect(now)
		if d.soonest != nil { // a query can only become earlier, so the other routers need no new look
			*d.soonest = timex.Earlier(*d.soonest, r.next())
		}
	}
}

// nextQuery returns the next time at which a query is due or a second master counts as gone. Zero means never.
func (d *Detector) nextQuery() (next time.Time) {
	if d.queries == maxQueries {
		return next // a running query must end first
	}
	if d.soonest == nil { // each turn of the director's loop asks, and there may be a thousand routers
		for _, r := range d.others {
			next = timex.Earlier(next, r.next())
		}
		d.soonest = new(next)
	}
	return *d.soonest
}

// startQueries adds the queries that are due to the work.
func (d *Detector) startQueries(v nodeview.View) {
	var due []Query
	for name, r := range d.mutableOthers() {
		if !timex.Reached(r.queryAt, v.Now) {
			continue
		}
		router := v.InForce(name)
		// A cloud ignores ARP, and two nodes have its addresses during a handover.
		if len(router.Addresses) == 0 || router.Move != nil {
			r.queryAt = time.Time{}
			continue
		}

		turn := r.queries % len(router.Addresses) // successive queries ask for the addresses in turn
		address := router.Addresses[turn].Addr()
		ifname := router.InterfaceOf(address)
		n := slices.IndexFunc(due, func(q Query) bool { // find a query that can take this address too
			hasRoom := len(q.routers) < maxQueryAddresses
			return hasRoom && q.covers(ifname, address)
		})
		if n < 0 {
			if d.queries+len(due) == maxQueries {
				continue // until another query has ended
			}
			n = len(due)
			due = append(due, Query{
				Interface: ifname,
				Directors: directorsOf(v, address.Is4()),
				servers:   serversOf(v, address.Is4()),
				virtual:   v.Holders,
			})
		}
		q := &due[n]
		q.Timeout = max(q.Timeout, r.queryTimeout())
		q.routers = append(q.routers, name)
		q.Addresses = append(q.Addresses, address)
		r.queryStarted(len(router.Addresses))
	}
	d.queries += len(due)
	d.work.Queries = due
}

// directorsOf returns the addresses of other directors in one family.
func directorsOf(v nodeview.View, ipv4 bool) []netip.Addr {
	all := slicesx.Map(v.AllPeers, func(p peermsg.Peer) netip.Addr { return p.From.Unmap() })
	all = append(all, v.Masters...)
	slices.SortFunc(all, netip.Addr.Compare)
	all = slices.Compact(all)
	all = slices.DeleteFunc(all, func(a netip.Addr) bool { return a.Is4() != ipv4 })
	return all[:min(len(all), maxQueryAddresses)]
}

// Answer records the result of a query.
func (d *Detector) Answer(v nodeview.View, a Answer) {
	d.queries--
	if a.Err != nil {
		d.log.Debug("cannot query which hosts have our addresses", "addresses", a.Query.Addresses, "error", a.Err)
	}

	// Both maps are keyed by MAC address.
	directors := make(map[string]netip.Addr)
	servers := make(map[string]netip.Addr)
	proxy := "" // the MAC address of a station that answers in the name of others; see Query.Known
	for address, mac := range a.Known {
		switch {
		case slices.Contains(a.Query.Directors, address):
			directors[mac] = address
		case slices.Contains(a.Query.servers, address):
			servers[mac] = address
		default:
			proxy = mac
		}
	}

	for i, name := range a.Query.routers {
		address := a.Query.Addresses[i]
		claimant := a.Claimants[address]
		if claimant == proxy {
			claimant = ""
		}
		if r := d.mutableOthers()[name]; r != nil {
			if a.Err == nil { // a failed query does not show that the second master is gone
				if stopped := r.stoppedAnswering(v.Now, claimant); stopped {
					d.changeRole(name, desired.RoleEvent{Reannounce: true}, v.Now)
				}
			}
			if claimant != "" {
				r.identify(claimant, directors[claimant], servers[claimant])
				r.Address = address
			}
			if begins := r.queryEnded(v.Now, claimant, len(v.Own)); begins {
				d.reportBegin(name, r, v.Now)
			}
		}
		// After a stall this node keeps its addresses for a while. It may have missed the new master's announcement.
		if claimant != "" && v.Roles[name].Reason == vrrp.ReasonStalled {
			d.changeRole(name, desired.RoleEvent{Announced: v.Now}, v.Now)
		}
	}
}
