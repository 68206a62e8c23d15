package connresync

import (
	"cmp"
	"hash/crc32"
	"net/netip"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/linux/connsync"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Binding is one copy of the learned entries to this node. It assigns each to its real server.
//
// A backup has no real servers, so it keeps the entries of a server that leaves the pool, and the kernel would use them
// for as long as packets arrive. No request deletes an entry. So the copy moves such a flow to a server of the pool.
type Binding struct {
	// Unsettled is true if the copy has left a flow with a server that is not in the table.
	Unsettled bool

	selection Selection
	pools     map[ipvsctl.ServiceKey]pool // of the services whose addresses this node holds
}

// membership is the relation of a real server to the pool of a listener.
type membership uint8

const (
	removed   membership = iota // by a reload, or as a sorry server; the previous master may have been draining it
	unchecked                   // it has no verdict yet
	failed                      // or disabled
	loaded                      // the table has it, perhaps with weight 0
)

// pool has the real servers of a listener.
type pool struct {
	servers map[ipvsctl.DestKey]membership
	dests   []ipvsctl.Dest
	drained bool // a drain that began before the takeover is over
}

// Bind returns the copy for a selection. The table is the desired one, which the kernel must have.
func (s Selection) Bind(v nodeview.View, table ipvsctl.Table) *Binding {
	b := &Binding{selection: s, pools: make(map[ipvsctl.ServiceKey]pool)}
	dests := make(map[ipvsctl.ServiceKey][]ipvsctl.Dest, len(table))
	for _, service := range table {
		dests[service.Key] = service.Dests
	}
	for listen, service := range config.Listeners(v.Config.Services) {
		role := v.Roles[service.Router(listen)]
		if !role.Holds() {
			continue
		}
		key := desired.ServiceKey(*service, listen)
		p := pool{
			servers: make(map[ipvsctl.DestKey]membership),
			dests:   dests[key],
			drained: v.Now.Sub(role.Since) >= service.Pool.Drain,
		}
		entries := v.Pools[key].Entries
		for i, real := range service.At(listen).Real {
			state := failed
			if i >= len(entries) || entries[i].Health == healthcheck.Unknown {
				state = unchecked
			}
			p.servers[desired.DestKey(real, listen)] = state
		}
		for _, dest := range p.dests {
			p.servers[dest.Key] = loaded
		}
		b.pools[key] = p
	}
	return b
}

// Select implements connsync.Copy.Select.
func (b *Binding) Select(c ipvsctl.Connection) (connsync.Service, bool) {
	l, found := b.selection.copied(c)
	if !found || !c.Learned {
		return l.Service, false
	}
	p, held := b.pools[l.key]
	if !held || !connsync.IsFlow(c) {
		return l.Service, true
	}
	state := p.membershipOf(c.Dest)
	if state == failed || (state == removed && p.drained) {
		l.MoveTo = p.choose(c)
	}
	if state != loaded && !l.MoveTo.IsValid() {
		b.Unsettled = true
	}
	return l.Service, true
}

func (p pool) membershipOf(server netip.AddrPort) membership {
	withPort := ipvsctl.DestKey{Address: server.Addr(), Port: server.Port()}
	forAllPorts := ipvsctl.DestKey{Address: server.Addr()}
	return max(p.servers[withPort], p.servers[forAllPorts])
}

// choose returns a server for a flow, by the weights and the address of the client. It is zero if there is none.
func (p pool) choose(c ipvsctl.Connection) netip.AddrPort {
	usable := slicesx.Filter(p.dests, func(d ipvsctl.Dest) bool {
		address := d.Key.Address
		return d.Weight > 0 && !address.IsLoopback() && address.Is6() == c.Client.Addr().Is6()
	})
	var total uint32
	for _, d := range usable {
		total += d.Weight
	}
	place := crc32.ChecksumIEEE(c.Client.Addr().AsSlice()) % max(total, 1)
	for _, d := range usable {
		if place < d.Weight {
			return netip.AddrPortFrom(d.Key.Address, cmp.Or(d.Key.Port, c.Virtual.Port()))
		}
		place -= d.Weight
	}
	return netip.AddrPort{}
}
