package desired

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// path is a route through IPVS to one real server, for health checks that are addressed to a VIP. It's implemented as a
// firewall-mark service with that server as its only destination, and the check's packets carry the mark. A node keeps
// its paths loaded even as a backup.
type path struct {
	real    netip.Addr
	port    uint16 // the port that NAT maps to; zero keeps the port
	forward ipvsctl.Forward
	tunnel  ipvsctl.Tunnel
}

// pathOf returns the IPVS path by which a health check that's addressed to the VIP reaches one real server.
func pathOf(s config.Service, c config.Check, real config.Real, listen netip.AddrPort) path {
	p := path{real: real.Address, forward: forwardBy(&s, &real), tunnel: Tunnel(&s, &real)}
	if p.forward == ipvsctl.NAT {
		p.port = cmp.Or(c.Port, real.Port, listen.Port())
	}
	return p
}

func (p path) String() string { return fmt.Sprintf("%s %s %d %v", p.forward, p.real, p.port, p.tunnel) }

// addPaths fills in p.Paths and p.marks with a firewall-mark service for each path that checks through a VIP need. The
// mark is a hash of the path's name, so it doesn't change when other paths do. If two paths have the same hash, the
// second one gets the next free mark.
func (p *Probes) addPaths(cfg *config.Config) {
	p.marks = make(map[path]uint32)
	schedulers := make(map[path]string)
	for listen, s := range config.Listeners(cfg.Services) {
		if !s.Checked() {
			continue
		}
		for _, real := range s.At(listen).Real {
			for _, c := range s.ChecksOf(real) {
				checkPath := pathOf(*s, c, real, listen)
				if c.ThroughVIP && schedulers[checkPath] == "" {
					// Any scheduler would do for a single destination, but the service needs this one's kernel module
					// anyway.
					schedulers[checkPath] = s.Scheduler
				}
			}
		}
	}

	byName := func(a, b path) int { return cmp.Compare(a.String(), b.String()) }
	paths := slices.SortedFunc(maps.Keys(schedulers), byName)
	if len(paths) > config.MarkCount {
		paths = paths[:config.MarkCount]
	}
	taken := make(map[uint32]bool, len(paths))
	for _, checkPath := range paths {
		h := fnv.New32a()
		h.Write([]byte(checkPath.String()))
		offset := h.Sum32() % config.MarkCount
		for taken[offset] {
			offset = (offset + 1) % config.MarkCount
		}
		taken[offset] = true
		mark := cfg.MarkBase + offset
		p.marks[checkPath] = mark
		p.Paths = append(p.Paths, ipvsctl.Service{
			Key:       ipvsctl.ServiceKey{FWMark: mark, Family: ipvsctl.FamilyOf(checkPath.real)},
			Scheduler: schedulers[checkPath],
			Dests: []ipvsctl.Dest{{
				Key:     ipvsctl.DestKey{Address: checkPath.real, Port: checkPath.port},
				Forward: checkPath.forward,
				Weight:  1,
				Tunnel:  checkPath.tunnel,
			}},
		})
	}
}

// stopped reports whether this node has shut down all its routers and has no lingering services. At that point, none of
// haldir's IPVS services may stay in the kernel.
func (in Inputs) stopped() bool {
	for _, role := range in.Roles {
		if role.Reason != vrrp.ReasonShutdown || role.Holds() {
			return false
		}
	}
	return len(in.Roles) > 0 && len(in.Lingering) == 0
}

// ownedElsewhere reports whether another node is the VRRP owner (priority 255) of a router's VIPs. The owner might send
// its adverts from one of those VIPs, even while this node holds it.
func ownedElsewhere(v config.VRRP) bool {
	if !v.RunsHere() || v.Priority == vrrp.OwnerPriority {
		return false
	}
	for _, priority := range v.Priorities.ByNode {
		if priority == vrrp.OwnerPriority {
			return true
		}
	}
	return false
}

// anyThroughVIP reports whether any of the health checks is addressed to the VIP rather than to the real server.
func anyThroughVIP(checks []config.Check) bool {
	return slices.ContainsFunc(checks, func(c config.Check) bool { return c.ThroughVIP })
}

// pathSysctls returns the accept_local sysctls that let the host receive packets whose source is one of its VIPs, which
// the kernel drops by default. A master needs them for adverts from a node that owns the VIP. It also needs them for
// real servers' replies to checks through the VIP, unless those come back by NAT.
func pathSysctls(cfg *config.Config) []netif.Sysctl {
	// checked holds the names of the blocks whose services have such checks.
	checked := make(map[string]bool)
	for _, s := range cfg.Services {
		checkedThroughVIP := func(r config.Real) bool { return anyThroughVIP(s.ChecksOf(r)) }
		if !s.NAT() && slices.ContainsFunc(s.Real, checkedThroughVIP) {
			checked[s.VRRP] = true
		}
	}
	var interfaces []string
	for _, v := range cfg.VRRP {
		if v.RunsHere() && checked[v.Name] {
			interfaces = append(interfaces, v.Interfaces()...)
		}
		if ownedElsewhere(v) {
			interfaces = append(interfaces, v.Interface)
		}
	}
	isChecked := func(a config.Anycast) bool { return checked[a.Name] }
	if slices.ContainsFunc(cfg.Anycast, isChecked) {
		interfaces = append(interfaces, "all") // the replies may arrive on any interface
	}
	slices.Sort(interfaces)
	var out []netif.Sysctl
	for _, name := range slices.Compact(interfaces) {
		out = append(out, netif.Sysctl{Path: "net/ipv4/conf/" + name + "/accept_local", Value: "1"})
	}
	return out
}
