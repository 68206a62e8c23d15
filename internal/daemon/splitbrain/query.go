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
	// maxQueries is how many ARP or neighbor queries may run at the same time.
	maxQueries = 4
	// maxQueryAddresses limits the addresses in one query, because each one costs a few frames that every host on the
	// segment has to read.
	maxQueryAddresses = 32
)

// Query tells the director to find out, by ARP or neighbor discovery on one interface, which other hosts answer for
// some of our VIPs.
type Query struct {
	Interface string
	Timeout   time.Duration // how long to wait for answers
	Addresses []netip.Addr  // one VIP per virtual router, all in the same IP family
	// Directors are the other nodes' known addresses. If a host answers for a VIP, resolving these shows whether its
	// MAC address belongs to one of the nodes.
	Directors []netip.Addr

	servers []netip.Addr            // real servers in the same IP family, used like Directors
	virtual map[netip.Addr][]string // only its keys matter, which are all the VIPs; see nodeview.Index.Holders
	routers []string                // the virtual router that each entry of Addresses belongs to
}

// Known returns the addresses to resolve in order to identify a host that answered for a VIP: the other nodes', the
// real servers', and one of this host's own addresses, taken from present. A host that answers for our own address is
// answering on behalf of others, as some cloud networks do for every address, so it isn't a second master.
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

// covers reports whether the query is for the given interface and for the same IP family as address.
func (q Query) covers(ifname string, address netip.Addr) bool {
	return q.Interface == ifname && q.Addresses[0].Is4() == address.Is4()
}

// serversOf returns up to maxQueryAddresses real server addresses in one IP family.
func serversOf(v nodeview.View, ipv4 bool) (some []netip.Addr) {
	for _, a := range v.Reals() {
		if a.Is4() == ipv4 && len(some) < maxQueryAddresses {
			some = append(some, a)
		}
	}
	return some
}

// Answer is the result of running a Query.
type Answer struct {
	Query Query
	// Claimants maps each VIP in the query to the MAC address of the host that answered for it, if one did. Known does
	// the same for the addresses from Query.Known.
	Claimants, Known map[netip.Addr]string
	Err              error // why the query for the VIPs failed, if it did
}

// Suspect moves the next query forward for each of these virtual routers, because another host has claimed one of their
// VIPs by ARP or neighbor discovery.
func (d *Detector) Suspect(routers []string, now time.Time) {
	for _, name := range routers {
		r := d.others[name]
		if r == nil {
			continue
		}
		r.suspect(now)
		if d.soonest != nil { // the query can only have moved earlier, so there's no need to rescan all routers
			*d.soonest = timex.Earlier(*d.soonest, r.next())
		}
	}
}

// nextQuery returns the earliest time at which any virtual router's query is due or its second master counts as gone.
// It returns the zero time if there's none, and while maxQueries queries are running.
func (d *Detector) nextQuery() (next time.Time) {
	if d.queries == maxQueries {
		return next // a running query must end first
	}
	if d.soonest == nil { // cached, because the director asks on every turn and there may be a thousand routers
		for _, r := range d.others {
			next = timex.Earlier(next, r.next())
		}
		d.soonest = new(next)
	}
	return *d.soonest
}

// startQueries adds the queries that are due to d.work. Virtual routers with the same interface and IP family share a
// query.
func (d *Detector) startQueries(v nodeview.View) {
	var due []Query
	for name, r := range d.mutableOthers() {
		if !timex.Reached(r.queryAt, v.Now) {
			continue
		}
		router := v.InForce(name)
		// We don't query VIPs that a cloud moves: the cloud ignores ARP, and both nodes hold them during a handover.
		if len(router.Addresses) == 0 || router.Move != nil {
			r.queryAt = time.Time{}
			continue
		}

		turn := r.queries % len(router.Addresses) // successive queries take the router's VIPs in turn
		address := router.Addresses[turn].Addr()
		ifname := router.InterfaceOf(address)
		n := slices.IndexFunc(due, func(q Query) bool { // find a query that can take this VIP too
			hasRoom := len(q.routers) < maxQueryAddresses
			return hasRoom && q.covers(ifname, address)
		})
		if n < 0 {
			if d.queries+len(due) == maxQueries {
				continue // the router stays due until another query has ended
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

// directorsOf returns up to maxQueryAddresses addresses of other nodes in one IP family, taken from their messages and
// adverts.
func directorsOf(v nodeview.View, ipv4 bool) []netip.Addr {
	all := slicesx.Map(v.AllPeers, func(p peermsg.Peer) netip.Addr { return p.From.Unmap() })
	all = append(all, v.Masters...)
	slices.SortFunc(all, netip.Addr.Compare)
	all = slices.Compact(all)
	all = slices.DeleteFunc(all, func(a netip.Addr) bool { return a.Is4() != ipv4 })
	return all[:min(len(all), maxQueryAddresses)]
}

// Answer records the result of a query from Work.Queries. Call it exactly once per query, even if the query failed,
// because only a limited number may run at a time.
func (d *Detector) Answer(v nodeview.View, a Answer) {
	d.queries--
	if a.Err != nil {
		d.log.Debug("cannot query which hosts have our addresses", "addresses", a.Query.Addresses, "error", a.Err)
	}

	// Both maps are keyed by MAC address.
	directors := make(map[string]netip.Addr)
	servers := make(map[string]netip.Addr)
	proxy := "" // the MAC address of a host that answers on behalf of others; see Query.Known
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
		// After a stall, this node keeps its VIPs for a while and may have missed the new master's announcement, so an
		// answer counts as that announcement.
		if claimant != "" && v.Roles[name].Reason == vrrp.ReasonStalled {
			d.changeRole(name, desired.RoleEvent{Announced: v.Now}, v.Now)
		}
	}
}
