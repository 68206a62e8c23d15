package desired

import (
	"cmp"
	"math"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// A program on the master can't use another real server by DR or TUN, because that server has the VIP too and would
// reply to itself. If the master is a real server, a mark therefore steers the program's connections to a second IPVS
// service, which leaves them on the host. That's also where they go on a backup, so a handover doesn't cut them.

// servesItself reports whether this node is one of a listener's real servers, and has the VIP for that.
func servesItself(cfg *config.Config, s *config.Service, listen netip.AddrPort) bool {
	if len(cfg.OwnServers) == 0 || !s.ServersHaveVIP() {
		return false
	}
	isOwn := func(r config.Real) bool { return slices.Contains(cfg.OwnServers, r.Address) }
	return slices.ContainsFunc(s.At(listen).Real, isOwn)
}

// addOwnMark picks the mark for this node's own connections, from the reserved ones that no path in p.marks has.
func (p *Probes) addOwnMark(cfg *config.Config) {
	taken := make(map[uint32]bool, len(p.marks))
	for _, mark := range p.marks {
		taken[mark] = true
	}
	for p.ownMark = cfg.MarkBase; taken[p.ownMark]; {
		p.ownMark++
	}
	for listen, s := range config.Listeners(cfg.Services) {
		if key := p.ownKey(listen); servesItself(cfg, s, listen) && !slices.Contains(p.OwnKeys, key) {
			p.OwnKeys = append(p.OwnKeys, key)
		}
	}
}

func (p *Probes) ownKey(listen netip.AddrPort) ipvsctl.ServiceKey {
	return ipvsctl.ServiceKey{FWMark: p.ownMark, Family: ipvsctl.FamilyOf(listen.Addr())}
}

// keepOwnConnections adds the rules and services that keep this node's own connections on the host. A backup has the
// rules too, so that a takeover doesn't have to add them. It doesn't have the services, because any service makes IPVS
// handle the packets that the master forwards here.
func (d *State) keepOwnConnections(in *Inputs) {
	if len(in.Probes.OwnKeys) == 0 {
		return
	}
	loaded := make(map[ipvsctl.ServiceKey]bool, len(d.Table))
	for _, s := range d.Table {
		loaded[s.Key] = true
	}
	for listen, s := range config.Listeners(in.Config.Services) {
		if !servesItself(in.Config, s, listen) {
			continue
		}
		for _, r := range s.RangesAt(listen) {
			d.Marks = append(d.Marks, fwmark.Rule{
				Mark:      in.Probes.ownMark,
				Protocol:  uint8(ProtocolOf(s)),
				FromPort:  r.FromPort,
				ToPort:    cmp.Or(r.ToPort, math.MaxUint16), // zero means all ports
				Addresses: []fwmark.Span{{From: r.From, To: r.To}},
				Own:       true,
			})
		}
		key, own := ServiceKey(*s, listen), in.Probes.ownKey(listen)
		switch {
		case d.Untouched[key]:
			d.Untouched[own] = true
		case loaded[key] && !loaded[own]:
			loaded[own] = true
			loopback := ipvsctl.DestKey{Address: config.Loopback(listen.Addr().Is6())}
			host := ipvsctl.Dest{Key: loopback, Forward: ipvsctl.Local, Weight: 1}
			// Any scheduler would do, but the kernel needs this one's module anyway.
			d.Table = append(d.Table, ipvsctl.Service{Key: own, Scheduler: s.Scheduler, Dests: []ipvsctl.Dest{host}})
		}
	}
}
