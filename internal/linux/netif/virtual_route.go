package netif

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// RouteProtocol is the protocol (rtm_protocol, FRA_PROTOCOL) of every route and rule that haldir
// adds.
const RouteProtocol = Protocol

// MainTable is the number of the routing table "main".
const MainTable = 254

// RouteKind is what a route does with a packet.
type RouteKind string

// The kinds of routes. An empty kind means Unicast.
const (
	Unicast     RouteKind = "unicast"
	Blackhole   RouteKind = "blackhole"
	Unreachable RouteKind = "unreachable"
	Prohibit    RouteKind = "prohibit"
	Local       RouteKind = "local" // see LocalRoute
)

// VirtualRoute is a route that moves with a virtual router. It is comparable.
type VirtualRoute struct {
	Kind        RouteKind
	Destination netip.Prefix // 0.0.0.0/0 or ::/0 is the default route
	Gateway     netip.Addr   // the zero value if the destination is on the link
	Interface   string       // if empty, the kernel chooses the interface that leads to the gateway
	Source      netip.Addr   // preferred; may be the zero value
	Table       int          // at least 1
	Metric      int          // the lower one wins; for IPv6, zero means 1024
	OnLink      bool         // the gateway is on the link, even if no address matches
}

// localTable is the number of the routing table "local".
const localTable = 255

// defaultMetric6 is the metric that the kernel gives an IPv6 route without one.
const defaultMetric6 = 1024

// LocalRoute returns a route with which this host accepts packets for an address and answers from it, even while no
// interface has the address. Routing daemons ignore its table. Its metric lets it exist next to the kernel's own route.
func LocalRoute(a netip.Addr) VirtualRoute {
	return VirtualRoute{
		Kind:        Local,
		Destination: netip.PrefixFrom(a, a.BitLen()),
		Interface:   "lo",
		Table:       localTable,
		Metric:      defaultMetric6,
	}
}

// String describes r as the ip command does.
func (r VirtualRoute) String() string {
	text := r.Destination.String()
	if r.Destination.Bits() == 0 {
		text = "default"
	}
	if r.Kind != Unicast && r.Kind != "" {
		text = string(r.Kind) + " " + text
	}
	text += option(r.Gateway.IsValid(), "via", r.Gateway) +
		option(r.Interface != "", "dev", r.Interface) +
		option(r.Source.IsValid(), "src", r.Source) +
		option(r.Table != MainTable, "table", r.Table) +
		option(r.Metric != 0, "metric", r.Metric)
	if r.OnLink {
		text += " onlink"
	}
	return text
}

// label names the route in a RoutingResult.
func (r VirtualRoute) label() string { return "route " + r.String() }

// option returns an option of the ip command, or an empty string if the option is not set.
func option(isSet bool, name string, value any) string {
	if !isSet {
		return ""
	}
	return fmt.Sprintf(" %s %v", name, value)
}

// routeKey identifies a route: of the routes that agree in these fields, the kernel uses the first.
type routeKey struct {
	destination netip.Prefix
	table       int
	metric      int
}

func (r VirtualRoute) key() routeKey { return routeKey{r.Destination, r.Table, r.Metric} }

// mayGoFirst reports whether r can be put before another program's route with the same key. Such a route exists to
// change the source of a route that the host has. With IPv6, the two would become one multipath route.
func (r VirtualRoute) mayGoFirst() bool { return r.Source.Is4() }

// withDefaults returns r with the kernel's defaults filled in.
func (r VirtualRoute) withDefaults() VirtualRoute {
	r.Kind = cmp.Or(r.Kind, Unicast)
	r.Table = cmp.Or(r.Table, MainTable)
	r.Destination = r.Destination.Masked()
	if r.Destination.Addr().Is6() && r.Metric == 0 {
		r.Metric = defaultMetric6
	}
	return r
}

// satisfies reports whether an existing route has the desired properties. Its interface may differ
// if the kernel chose it.
func (r VirtualRoute) satisfies(desired VirtualRoute) bool {
	if desired.Interface == "" {
		r.Interface = ""
	}
	return r == desired
}

// heldRoute is a route in the kernel.
type heldRoute struct {
	VirtualRoute
	ours bool
}

// VirtualRule is a routing rule that moves with a virtual router. It is
// comparable.
type VirtualRule struct {
	From, To  netip.Prefix // the zero value matches any address
	IPv6      bool         // the family, even if From and To are zero
	Interface string       // of incoming packets; empty matches any
	Mark      uint32       // firewall mark; zero matches any
	Table     int          // to look up
	Priority  int          // 1..32765, lower ones first
}

// String describes r as the ip command does.
func (r VirtualRule) String() string {
	text := option(r.From.IsValid(), "from", r.From) +
		option(r.To.IsValid(), "to", r.To) +
		option(r.Interface != "", "iif", r.Interface)
	if r.Mark != 0 {
		text += fmt.Sprintf(" fwmark %#x", r.Mark)
	}
	text += fmt.Sprintf(" lookup %d priority %d", r.Table, r.Priority)
	return strings.TrimSpace(text)
}

// label names the rule in a RoutingResult.
func (r VirtualRule) label() string { return "rule " + r.String() }

// heldRule is a rule in the kernel.
type heldRule struct {
	VirtualRule
	ours bool
}

// Routing holds the desired routes and rules.
type Routing struct {
	Routes []VirtualRoute
	Rules  []VirtualRule
	// Yielding lists routes that must not go before one of the host, although they have a source.
	Yielding []VirtualRoute
}

// Empty reports whether there are no routes and rules.
func (r Routing) Empty() bool { return len(r.Routes) == 0 && len(r.Rules) == 0 }

// Without returns the routes and rules that other lacks.
func (r Routing) Without(other Routing) Routing {
	lacksRoute := func(route VirtualRoute) bool { return !slices.Contains(other.Routes, route) }
	lacksRule := func(rule VirtualRule) bool { return !slices.Contains(other.Rules, rule) }
	return Routing{
		Routes:   slicesx.Filter(r.Routes, lacksRoute),
		Rules:    slicesx.Filter(r.Rules, lacksRule),
		Yielding: r.Yielding,
	}
}

// Has reports whether a route or rule is desired. The argument is its text, as it appears in a RoutingResult.
func (r Routing) Has(what string) bool {
	for _, route := range r.Routes {
		if route.withDefaults().label() == what {
			return true
		}
	}
	for _, rule := range r.Rules {
		if rule.label() == what {
			return true
		}
	}
	return false
}

// RoutingResult is the result of SetRouting.
type RoutingResult struct {
	Added, Removed []string // routes and rules, as text
	Failed         []*ChangeError
}

// Err returns all failures as one error, nil if there are none.
func (r RoutingResult) Err() error { return joinFailures(r.Failed) }

var errRouteConflict = errors.New("another program's route has the same destination, table and metric" +
	phrase.Remedy("if haldir check warns of this route, do what it says; "+
		"otherwise give the other route a higher metric"))

// routingChange adds, replaces or removes one route or rule.
type routingChange struct {
	what string // the route or the rule
	op   Op
	do   func(routingKernel) error
	// key identifies the route that the change adds. It is zero for a rule and for a removal.
	key routeKey
	// replaces is true if one of our routes has that key now.
	replaces bool
}

// planRouting compares the desired and the existing routes and rules. The plan removes or replaces only entries that
// haldir added. If another program has added a desired entry, that entry stays. Routes are added before the rules that
// need them, and removed after those rules.
func planRouting(
	desired Routing, routes []heldRoute, rules []heldRule,
) (changes []routingChange, failed []*ChangeError) {
	addRoutes, removeRoutes, failed := planRoutes(desired, routes)
	addRules, removeRules := planRules(desired.Rules, rules)
	return slices.Concat(removeRules, removeRoutes, addRoutes, addRules), failed
}

// planRoutes is the part of planRouting for routes. A replacement counts as an addition.
func planRoutes(desired Routing, held []heldRoute) (additions, removals []routingChange, failed []*ChangeError) {
	inUse := make(map[routeKey]heldRoute, len(held))
	for _, h := range held {
		if _, seen := inUse[h.key()]; !seen { // the kernel uses the first route with a key
			inUse[h.key()] = h
		}
	}

	wanted := make(map[routeKey]bool)
	for _, route := range desired.Routes {
		first := route.mayGoFirst() && !slices.Contains(desired.Yielding, route)
		route = route.withDefaults()
		key := route.key()
		if wanted[key] { // a duplicate
			continue
		}
		wanted[key] = true
		current, exists := inUse[key]
		if exists && current.satisfies(route) {
			continue
		}
		if exists && !current.ours && !first {
			failed = append(failed, &ChangeError{Op: Adding, What: route.label(), Err: errRouteConflict})
			continue
		}
		where := placement{replace: current.ours, first: first}
		additions = append(additions, routingChange{
			what:     route.label(),
			op:       Adding,
			key:      key,
			replaces: current.ours,
			do:       func(k routingKernel) error { return k.setRoute(route, where) },
		})
	}

	for _, h := range held {
		shadowed := h.mayGoFirst() && h != inUse[h.key()]
		if h.ours && (shadowed || !wanted[h.key()]) {
			removals = append(removals, routingChange{
				what: h.label(),
				op:   Removing,
				do:   func(k routingKernel) error { return k.removeRoute(h.VirtualRoute) },
			})
		}
	}
	return additions, removals, failed
}

// planRules is the part of planRouting for rules.
func planRules(desired []VirtualRule, held []heldRule) (additions, removals []routingChange) {
	for i, rule := range desired {
		exists := slices.ContainsFunc(held, func(h heldRule) bool { return h.VirtualRule == rule })
		duplicate := slices.Contains(desired[:i], rule)
		if !exists && !duplicate {
			additions = append(additions, routingChange{
				what: rule.label(),
				op:   Adding,
				do:   func(k routingKernel) error { return k.addRule(rule) },
			})
		}
	}

	for _, h := range held {
		surplus := h.ours && !slices.Contains(desired, h.VirtualRule)
		if surplus {
			removals = append(removals, routingChange{
				what: h.label(),
				op:   Removing,
				do:   func(k routingKernel) error { return k.removeRule(h.VirtualRule) },
			})
		}
	}
	return additions, removals
}

// placement says what a new route does to those with the same key. By default, they are an error.
type placement struct {
	replace bool // it replaces the first one
	first   bool // it goes before them
}

// routingKernel is what SetRouting needs from the kernel.
type routingKernel interface {
	// readRoutes lists our routes. It also lists those routes of other programs whose key is in contested, which is
	// slow if the host has many routes.
	readRoutes(ctx context.Context, contested map[routeKey]bool) ([]heldRoute, error)
	readRules(ctx context.Context) ([]heldRule, error)
	setRoute(r VirtualRoute, where placement) error
	removeRoute(r VirtualRoute) error
	addRule(r VirtualRule) error
	removeRule(r VirtualRule) error
}

// AddRouting adds routes and rules quickly. It does not read the existing routes, because the kernel would walk through
// the routes of all programs for that. It stops at the first route or rule that it cannot add, and leaves the rest to
// SetRouting. It returns the added ones as text, and whether it added all of them.
func (d Director) AddRouting(ctx context.Context, fresh Routing) (added []string, all bool) {
	rules, err := d.readRules(ctx)
	if err != nil {
		return nil, false
	}
	changes, _ := planRouting(fresh, nil, rules)
	for _, c := range changes {
		if c.op != Adding {
			continue
		}
		if err := c.do(d); err != nil {
			return added, false
		}
		added = append(added, c.what)
	}
	return added, true
}

// SetRouting adds the desired routes and rules and removes the undesired ones that haldir added. It does not change
// routes and rules of other programs. One failed change does not affect the other changes.
func (d Director) SetRouting(ctx context.Context, desired Routing) (RoutingResult, error) {
	var result RoutingResult
	contested := make(map[routeKey]bool) // the keys that a route of another program might have too
	changes, failed, err := d.readAndPlan(ctx, desired, contested)
	if err != nil {
		return result, fmt.Errorf("reading routes and rules: %w", err)
	}
	for _, c := range changes {
		if c.replaces { // the kernel would replace another program's route that was put before ours
			contested[c.key] = true
		}
	}
	if len(contested) > 0 { // plan again, now with the routes of other programs
		changes, failed, err = d.readAndPlan(ctx, desired, contested)
		if err != nil {
			return result, fmt.Errorf("reading routes and rules: %w", err)
		}
	}
	if len(changes) == 0 {
		return RoutingResult{Failed: failed}, nil
	}

	taken := make(map[routeKey]bool) // the keys for which the kernel reported an existing route
	for _, c := range changes {
		err := c.do(d)
		addsRoute := c.key.destination.IsValid()
		switch {
		case addsRoute && errors.Is(err, fs.ErrExist):
			taken[c.key] = true // the next reading shows whether that route is the desired one
		case err != nil:
			result.Failed = append(result.Failed, &ChangeError{Op: c.op, What: c.what, Err: explain(err)})
		case c.op == Removing:
			result.Removed = append(result.Removed, c.what)
		default:
			result.Added = append(result.Added, c.what)
		}
	}

	// Verify the changes: a new plan should be empty.
	maps.Copy(contested, taken)
	left, conflicts, err := d.readAndPlan(ctx, desired, contested)
	if err != nil {
		return result, fmt.Errorf("reading routes and rules back: %w", err)
	}
	result.Failed = slices.Concat(conflicts, result.Failed)
	for _, c := range left {
		reported := slices.ContainsFunc(result.Failed, func(e *ChangeError) bool { return e.What == c.what })
		if reported {
			continue
		}
		cause := errors.New("the kernel did not keep the change")
		if taken[c.key] { // by a route that VirtualRoute cannot describe
			cause = errRouteConflict
		}
		result.Failed = append(result.Failed, &ChangeError{Op: c.op, What: c.what, Err: cause})
	}
	return result, nil
}

func (d Director) readAndPlan(
	ctx context.Context, desired Routing, contested map[routeKey]bool,
) ([]routingChange, []*ChangeError, error) {
	routes, err := d.readRoutes(ctx, contested)
	if err != nil {
		return nil, nil, err
	}
	rules, err := d.readRules(ctx)
	if err != nil {
		return nil, nil, err
	}
	changes, failed := planRouting(desired, routes, rules)
	return changes, failed, nil
}
