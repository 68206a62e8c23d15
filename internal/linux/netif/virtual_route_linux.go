package netif

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// hostRouting manages routes and rules in the network namespace of this process.
type hostRouting struct{}

var kindNumbers = map[RouteKind]int{
	Unicast:     unix.RTN_UNICAST,
	Blackhole:   unix.RTN_BLACKHOLE,
	Unreachable: unix.RTN_UNREACHABLE,
	Prohibit:    unix.RTN_PROHIBIT,
	Local:       unix.RTN_LOCAL,
}

// readRoutes leaves out routes that VirtualRoute cannot describe, because they are not ours.
func (hostRouting) readRoutes(ctx context.Context, contested map[routeKey]bool) ([]heldRoute, error) {
	protocol := uint8(RouteProtocol)
	if len(contested) > 0 {
		protocol = anyProtocol
	}
	list, err := listRoutes(ctx, protocol, func(r routeMessage) bool {
		ours := r.protocol == RouteProtocol
		key := routeKey{r.destination, r.table, r.metric}
		return ours || contested[key]
	})
	if err != nil {
		return nil, err
	}
	names := linkNames{}
	var routes []heldRoute
	for _, r := range list {
		if h, ok := heldRouteOf(r, names); ok {
			routes = append(routes, h)
		}
	}
	return nldump.Unique(routes, func(r heldRoute) heldRoute { return r }), nil
}

// readRules leaves out rules that VirtualRule cannot describe, because they are not ours.
func (hostRouting) readRules(ctx context.Context) ([]heldRule, error) {
	var rules []heldRule
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		list, err := listWhole(ctx, func() ([]netlink.Rule, error) {
			return netlink.RuleList(family)
		})
		if errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP) {
			continue // this kernel lacks the family or its rules
		}
		if err != nil {
			return nil, fmt.Errorf("listing rules: %w", err)
		}
		isIPv6 := family == netlink.FAMILY_V6
		for _, r := range list {
			if h, ok := heldRuleOf(r, isIPv6); ok {
				rules = append(rules, h)
			}
		}
	}
	return nldump.Unique(rules, func(r heldRule) heldRule { return r }), nil
}

// heldRouteOf converts a route, or returns false if it cannot be ours.
func heldRouteOf(r routeMessage, names linkNames) (heldRoute, bool) {
	h := heldRoute{ours: r.protocol == RouteProtocol}
	h.VirtualRoute = VirtualRoute{
		Destination: r.destination,
		Gateway:     r.hop.gateway,
		Source:      r.source,
		Table:       r.table,
		Metric:      r.metric,
		OnLink:      r.onLink,
	}
	for kind, number := range kindNumbers {
		if number == int(r.kind) {
			h.Kind = kind
		}
	}
	multipath := len(r.hops) > 0
	if h.Kind == "" || multipath || r.tos != 0 {
		return heldRoute{}, false
	}
	if h.Kind == Unicast || h.Kind == Local {
		h.Interface = names.of(r.hop.index)
	}
	return h, true
}

// heldRuleOf converts a rule, or returns false if it cannot be ours.
func heldRuleOf(r netlink.Rule, isIPv6 bool) (heldRule, bool) {
	byTransport := r.IPProto != 0 || r.Sport != nil || r.Dport != nil
	otherSelector := r.OifName != "" || r.Tos != 0 || r.UIDRange != nil
	otherAction := r.Invert || r.Goto > 0
	if byTransport || otherSelector || otherAction {
		return heldRule{}, false
	}
	h := heldRule{ours: r.Protocol == RouteProtocol}
	h.From = prefixOf(r.Src)
	h.To = prefixOf(r.Dst)
	h.IPv6 = isIPv6
	h.Interface = r.IifName
	h.Mark = r.Mark
	h.Table = r.Table
	h.Priority = max(r.Priority, 0) // the library reports -1 if the kernel omits the priority 0
	return h, true
}

func (hostRouting) setRoute(r VirtualRoute, where placement) error {
	route, err := kernelRoute(r)
	if err != nil {
		return err
	}
	if !where.replace {
		err := netlink.RouteAdd(route)
		if !errors.Is(err, unix.EEXIST) || !where.first {
			return err
		}
	}
	if where.first && r.Destination.Bits() == 0 && r.Gateway.IsValid() {
		// The kernel alternates between default routes of one scope while the ARP entry of their gateway is stale.
		route.Scope = netlink.SCOPE_SITE
	}
	if where.replace {
		return netlink.RouteReplace(route)
	}
	return netlink.RouteAddEcmp(route) // for IPv4, this is "ip route prepend"
}

func (hostRouting) removeRoute(r VirtualRoute) error {
	route, err := kernelRoute(r)
	if err != nil {
		return err
	}
	route.Scope = netlink.SCOPE_NOWHERE // matches any
	return ignoreGone(netlink.RouteDel(route), unix.ESRCH)
}

func kernelRoute(r VirtualRoute) (*netlink.Route, error) {
	route := &netlink.Route{
		Protocol: RouteProtocol,
		Type:     kindNumbers[r.Kind],
		Table:    r.Table,
		Priority: r.Metric,
		Dst:      kernelPrefix(r.Destination),
		Gw:       r.Gateway.AsSlice(),
		Src:      r.Source.AsSlice(),
	}
	direct := r.Kind == Unicast && !r.Gateway.IsValid()
	if direct && r.Destination.Addr().Is4() {
		route.Scope = netlink.SCOPE_LINK
	}
	if r.Kind == Local {
		route.Scope = netlink.SCOPE_HOST
	}
	if r.OnLink {
		route.Flags = int(netlink.FLAG_ONLINK)
	}
	if r.Interface != "" {
		link, err := netlink.LinkByName(r.Interface)
		if err != nil {
			return nil, fmt.Errorf("%w: %s", ErrNoInterface, r.Interface)
		}
		route.LinkIndex = link.Attrs().Index
	}
	return route, nil
}

func kernelPrefix(p netip.Prefix) *net.IPNet {
	if !p.IsValid() {
		return nil
	}
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

func (hostRouting) addRule(r VirtualRule) error { return netlink.RuleAdd(kernelRule(r)) }

func (hostRouting) removeRule(r VirtualRule) error {
	err := netlink.RuleDel(kernelRule(r))
	return ignoreGone(err, unix.ENOENT)
}

func kernelRule(r VirtualRule) *netlink.Rule {
	rule := netlink.NewRule()
	rule.Protocol = RouteProtocol
	rule.Family = netlink.FAMILY_V4
	if r.IPv6 {
		rule.Family = netlink.FAMILY_V6
	}
	rule.Src = kernelPrefix(r.From)
	rule.Dst = kernelPrefix(r.To)
	rule.IifName = r.Interface
	rule.Mark = r.Mark
	rule.Table = r.Table
	rule.Priority = r.Priority
	return rule
}
