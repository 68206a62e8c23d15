package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// pathKinds concern the routes of requests and replies.
var pathKinds = []Kind{
	{"rp-filter-tunnel", Fault, "the kernel drops packets from the tunnel, because replies to the client leave by another interface"},
	{"rp-filter-path", Fault, "the kernel drops packets of clients outside the segment, because replies to them leave by another interface"},
	{"nat-bypass", Fault, "replies reach clients with the real server's own address as their source, and clients drop them"},
	{"reply-by-director", Fault, "the director drops these replies, because their source is one of its own addresses"},
	{"no-way-back", Warning, "clients outside the segment get no answer from this host"},
}

// strict is the value of rp_filter that requires the same interface in both directions.
const strict = 1

func (p *examination) reversePath() {
	for _, a := range p.concealed() {
		link, _ := p.Host.Link(a.Interface)
		if filter, ok := p.Host.Larger(a.Interface, "rp_filter"); ok && !link.Loopback && filter == strict {
			p.found("rp-filter-tunnel", p.effective(a.Interface, "rp_filter"),
				fmt.Sprintf("haldir realserver apply, or sysctl -w %s=2", conf("ipv4", a.Interface, "rp_filter")),
				"rp_filter is strict on %s, which receives packets for %s", a.Interface, a.Prefix.Addr())
		}
	}
	routes := best(p.Host.Routes, netip.IPv4Unspecified())
	for _, name := range p.entrances() {
		other := slices.IndexFunc(routes, func(r netif.Route) bool { return r.Interface != name })
		if filter, ok := p.Host.Larger(name, "rp_filter"); ok && filter == strict && other >= 0 {
			p.found("rp-filter-path",
				fmt.Sprintf("%s; the default route leaves by %s", p.effective(name, "rp_filter"), routes[other].Interface),
				fmt.Sprintf("sysctl -w %s=2", conf("ipv4", name, "rp_filter")),
				"rp_filter is strict on %s, but the default route leaves by %s", name, routes[other].Interface)
		}
	}
}

// entrances returns the interfaces that receive IPv4 packets of clients.
func (p *examination) entrances() []string {
	var names []string
	if len(p.served) > 0 {
		names = p.interfaces()
	}
	for _, d := range p.duties {
		if d.service.Forward == "dr" && d.real.Address.Is4() {
			names = slicesx.Include(names, d.ifname)
		}
	}
	return names
}

// best returns the default routes that the kernel uses for the IP family of the given address.
func best(routes []netif.Route, family netip.Addr) []netif.Route {
	same := slicesx.Filter(routes, func(r netif.Route) bool { return !r.Gateway.IsValid() || r.Gateway.Is4() == family.Is4() })
	return slicesx.Filter(same, func(r netif.Route) bool { return r.Metric == same[0].Metric })
}

// replyPath checks the routes of replies, once for each source address.
func (p *examination) replyPath() {
	vips := p.Config.VIPs()
	seen := map[netip.Addr]bool{}
	for _, d := range p.duties {
		for _, at := range d.endpoints() {
			from, four := at.Addr(), at.Addr().Is4()
			if !needsVIP(d.service) {
				from = d.real.Address
			}
			used := p.Host.Replies[from]
			if used == nil || seen[from] {
				continue // a missing address is a separate finding
			}
			through := len(used) > 0 && !slices.ContainsFunc(used, func(r netif.Route) bool { return !slices.Contains(vips, r.Gateway) })
			evidence := fmt.Sprintf("route for replies from %s: %s", from, join(used, " and ", hop))
			switch {
			case d.service.Forward == "nat" && !through:
				p.found("nat-bypass", evidence, p.natRemedy(d, vips),
					"replies of NAT service %s bypass the director", d.service.Name)
			case d.service.Forward != "nat" && through:
				p.found("reply-by-director", evidence,
					fmt.Sprintf("ip%s route replace default via ROUTER, and the same in the system's network configuration; with NAT services on this host, "+
						"only for this address: ip%s route add default via ROUTER table 100; ip%s rule add from %s lookup 100",
						familyFlag(four), familyFlag(four), familyFlag(four), from),
					"replies of service %s, which forwards by %s, are sent to the director", d.service.Name, d.service.Forward)
			case d.service.Forward != "nat" && slices.Contains(used, netif.Route{}) && p.first("no-way-back", four):
				p.found("no-way-back", evidence,
					"ip"+familyFlag(four)+" route add default via ROUTER, and the same in the system's network configuration",
					"this real server of %s has no default route for %s", d.service.Name, familyName(four))
			default:
				continue
			}
			seen[from] = true
		}
	}
}

func familyName(four bool) string {
	if four {
		return "IPv4"
	}
	return "IPv6"
}

// familyFlag returns the option of ip(8) for the family.
func familyFlag(four bool) string {
	if four {
		return ""
	}
	return " -6"
}

// natRemedy returns the command that makes replies pass the director. Its gateway is a virtual address in a network of
// this host, preferably one on which no service listens.
func (p *examination) natRemedy(d duty, vips []netip.Addr) string {
	near := slicesx.Filter(vips, func(vip netip.Addr) bool {
		return slices.ContainsFunc(p.Host.Has(d.real.Address), func(a facts.Address) bool { return a.Prefix.Contains(vip) })
	})
	if len(near) == 0 {
		return "give the directors a virtual address in the network of " + d.real.Address.String() + ", and make it the default gateway of this host"
	}
	gateway, _ := slicesx.Find(near, func(vip netip.Addr) bool { return !slices.Contains(d.service.Addresses(), vip) })
	return fmt.Sprintf("ip%s route replace default via %s # and the same in the system's network configuration", familyFlag(d.real.Address.Is4()), cmp.Or(gateway, near[0]))
}

func hop(r netif.Route) string { return cmp.Or(r.String(), "none") }

func anyOf(addrs []netip.Addr) string { return join(addrs, " or ", netip.Addr.String) }
