package connresync

import (
	"cmp"
	"hash/crc32"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/linux/connsync"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Binding selects the IPVS connections that a new master sends to its own kernel, so that the kernel attaches each
// connection learned through the sync to its real server. Use a new Binding for each such copy.
//
// A backup has no real servers in its IPVS table, so it keeps the connections of a server that leaves the pool. After a
// takeover, the kernel would go on using them for as long as packets arrive. IPVS has no way to delete a connection, so
// the Binding moves it to a server that's in the pool instead.
type Binding struct {
	// Unsettled is true if Select has left a connection with a real server that isn't in the IPVS table, so the copy
	// should be repeated later.
	Unsettled bool

	selection Selection
	pools     map[ipvsctl.ServiceKey]pool // for the services whose VIPs this node holds
}

// membership says whether a real server is in a service's IPVS table, and if not, why. The order of the values matters
// to pool.membershipOf.
type membership uint8

const (
	removed   membership = iota // removed by a reload, or a former sorry server; the old master may be draining it
	unchecked                   // configured, but has no health check result yet
	failed                      // configured, but failed or disabled, or a former sorry server that doesn't drain
	loaded                      // in the IPVS table, possibly with weight 0
)

// pool describes the real servers of one IPVS service.
type pool struct {
	servers map[ipvsctl.DestKey]membership // a server that isn't listed counts as removed
	dests   []ipvsctl.Dest                 // the real servers in the desired IPVS table
	// unusable lists this node's own servers if the service uses snat. The kernel drops the packets of a learned
	// connection to one of them, so its client would hang.
	unusable []netip.Addr
	drained  bool // enough time has passed since the takeover for any earlier drain to be over
}

// Bind returns a Binding for the selected services. The table is the desired IPVS table, and must already have been
// applied to the kernel.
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
		if service.SNAT() {
			p.unusable = v.Config.OwnServers
		}
		entries := v.Pools[key].Entries
		here := service.At(listen)
		if sorry := here.Pool.Sorry; sorry != nil && here.Pool.Derived.CutsSorry {
			p.servers[desired.DestKey(*sorry, listen)] = failed
		}
		for i, real := range here.Real {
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

// Select implements connsync.Copy.Select. It picks the connections that were learned through the sync. If a
// connection's real server has failed, or was removed and has had time to drain, Select sets MoveTo to a server in the
// pool. It ends a TCP connection that the kernel would only drop; see pool.unusable.
func (b *Binding) Select(c ipvsctl.Connection) (connsync.Service, bool) {
	l, found := b.selection.copied(c)
	if !found || !c.Learned {
		return l.Service, false
	}
	p, held := b.pools[l.key]
	if !held || l.Closed || !connsync.IsFlow(c) {
		return l.Service, true
	}
	state := p.membershipOf(c.Dest)
	if slices.Contains(p.unusable, c.Dest.Addr()) {
		if c.Protocol == ipvsctl.TCP {
			return l.Reset(c), true
		}
		state = failed
	}
	if state == failed || (state == removed && p.drained) {
		l.MoveTo = p.choose(c)
	}
	if state != loaded && !l.MoveTo.IsValid() {
		b.Unsettled = true
	}
	return l.Service, true
}

// membershipOf looks up a connection's real server, which may be configured with or without a port. If both forms
// exist, the higher membership wins.
func (p pool) membershipOf(server netip.AddrPort) membership {
	withPort := ipvsctl.DestKey{Address: server.Addr(), Port: server.Port()}
	forAllPorts := ipvsctl.DestKey{Address: server.Addr()}
	return max(p.servers[withPort], p.servers[forAllPorts])
}

// choose picks a new real server for a connection by hashing the client's address, in proportion to the servers'
// weights. It returns the zero value if no server is usable.
func (p pool) choose(c ipvsctl.Connection) netip.AddrPort {
	usable := slicesx.Filter(p.dests, func(d ipvsctl.Dest) bool {
		address := d.Key.Address
		reachable := !address.IsLoopback() && !slices.Contains(p.unusable, address)
		return d.Weight > 0 && reachable && address.Is6() == c.Client.Addr().Is6()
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
