package load

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/spelling"
)

const (
	routeLegal = `a route in the syntax of the ip command, with via, dev, src, metric, table and onlink: ` +
		`"default via 192.0.2.1 dev eth0 src 192.0.2.100"; or blackhole, unreachable or prohibit, then a destination`
	ruleLegal = `a rule in the syntax of the ip command, with from, to, iif, fwmark, lookup and priority: ` +
		`"from 192.0.2.100 lookup 100 priority 1000"`
)

// maxRulePriority puts a rule just before the kernel's rule for the main table.
const maxRulePriority = 32765

// routeKinds are the words that a route may begin with.
var routeKinds = []netif.RouteKind{netif.Unicast, netif.Blackhole, netif.Unreachable, netif.Prohibit}

// option is an option of the ip command with the function that reads its value. If the function returns a problem with
// an empty field "legal", readOptions adds the name and value of the option.
type option struct {
	name string
	read func(value string) problem
}

// optionInto returns an option that stores the result of parse.
func optionInto[T any](name string, to *T, parse func(value string) (T, problem)) option {
	read := func(value string) (prob problem) {
		*to, prob = parse(value)
		return prob
	}
	return option{name: name, read: read}
}

// readOptions reads options in the syntax of the ip command. Each may occur once, followed by its
// value.
func readOptions(words []string, legal string, options ...option) problem {
	names := slicesx.Map(options, func(o option) string { return o.name })
	var seen []string
	for len(words) > 0 {
		name := words[0]
		words = words[1:]
		i := slices.Index(names, name)
		if i < 0 {
			return problem{
				message:    fmt.Sprintf("unknown option %q", name),
				legal:      legal,
				suggestion: spelling.Nearest(name, names),
			}
		}
		if slices.Contains(seen, name) {
			return problem{message: name + " occurs twice", legal: legal}
		}
		seen = append(seen, name)

		value := ""
		if name != "onlink" { // the only option without a value
			if len(words) == 0 {
				return problem{message: "the value of " + name + " is missing", legal: legal}
			}
			value = words[0]
			words = words[1:]
		}
		prob := options[i].read(value)
		if prob.message != "" && prob.legal == "" {
			return problem{message: fmt.Sprintf("%s %s: %s", name, value, prob.message), legal: legal}
		}
		if prob.message != "" {
			return prob
		}
	}
	return problem{}
}

// parseRoute reads a route.
func parseRoute(text string) (config.Route, problem) {
	words := strings.Fields(text)
	r := config.Route{Kind: netif.Unicast, Table: netif.MainTable}
	if len(words) > 0 && slices.Contains(routeKinds, netif.RouteKind(words[0])) {
		r.Kind = netif.RouteKind(words[0])
		words = words[1:]
	}
	if len(words) == 0 {
		return r, problem{message: "the destination is missing", legal: routeLegal}
	}

	setOnLink := func(string) problem {
		r.OnLink = true
		return problem{}
	}
	prob := readOptions(words[1:], routeLegal,
		optionInto("via", &r.Gateway, parseHostAddress),
		optionInto("dev", &r.Interface, parseInterfaceName),
		optionInto("src", &r.Source, parseHostAddress),
		optionInto("metric", &r.Metric, numberParser(0, math.MaxInt32)),
		optionInto("table", &r.Table, parseRoutingTable),
		option{name: "onlink", read: setOnLink},
	)
	if prob.message == "" {
		prob = completeRoute(&r, words[0])
	}
	return r, prob
}

// completeRoute reads the destination and checks the options against one another. The family of
// "default" follows from the options.
func completeRoute(r *config.Route, destination string) problem {
	if destination == "default" {
		addr := netip.IPv4Unspecified()
		if r.Gateway.Is6() || r.Source.Is6() {
			addr = netip.IPv6Unspecified()
		}
		r.Destination = netip.PrefixFrom(addr, 0)
	} else {
		// The destination is read like an option, so that its errors have the same form.
		words := []string{"destination", destination}
		prob := readOptions(words, routeLegal, optionInto("destination", &r.Destination, parseNetwork))
		if prob.message != "" {
			return prob
		}
	}

	otherFamily := func(a netip.Addr) bool {
		return a.IsValid() && a.Is4() != r.Destination.Addr().Is4()
	}
	hasVia := r.Gateway.IsValid()
	hasDev := r.Interface != ""
	hasBoth := hasVia && hasDev
	describesNextHop := hasVia || hasDev || r.OnLink
	switch {
	case otherFamily(r.Gateway):
		return problem{
			message: "via " + r.Gateway.String() + " and the destination have different families",
			legal:   routeLegal,
		}
	case otherFamily(r.Source):
		return problem{
			message: "src " + r.Source.String() + " and the destination have different families",
			legal:   routeLegal,
		}
	case r.Kind == netif.Unicast && !hasVia && !hasDev:
		return problem{message: "via or dev is missing", legal: routeLegal}
	case r.Kind != netif.Unicast && describesNextHop:
		return problem{message: "a route with " + string(r.Kind) + " has no via, dev or onlink", legal: routeLegal}
	case r.OnLink && !hasBoth:
		return problem{message: "onlink needs via and dev", legal: routeLegal}
	}
	return problem{}
}

// parseRule reads a routing rule.
func parseRule(text string) (config.Rule, problem) {
	var r config.Rule
	prob := readOptions(strings.Fields(text), ruleLegal,
		optionInto("from", &r.From, parseNetwork),
		optionInto("to", &r.To, parseNetwork),
		optionInto("iif", &r.Interface, parseInterfaceName),
		optionInto("fwmark", &r.Mark, parsePacketMark),
		optionInto("lookup", &r.Table, parseRoutingTable),
		optionInto("table", &r.Table, parseRoutingTable),
		optionInto("priority", &r.Priority, numberParser(1, maxRulePriority)),
	)
	hasBoth := r.From.IsValid() && r.To.IsValid()
	switch {
	case prob.message != "":
		return r, prob
	case !r.From.IsValid() && !r.To.IsValid():
		return r, problem{message: "from or to is missing", legal: ruleLegal}
	case hasBoth && r.From.Addr().Is4() != r.To.Addr().Is4():
		return r, problem{message: "from and to have different families", legal: ruleLegal}
	case r.Table == 0:
		return r, problem{message: "lookup is missing", legal: ruleLegal}
	case r.Priority == 0:
		return r, problem{message: "priority is missing", legal: ruleLegal}
	}
	r.IPv6 = r.From.Addr().Is6() || r.To.Addr().Is6()
	return r, problem{}
}

func parseHostAddress(value string) (netip.Addr, problem) {
	addr, _ := netip.ParseAddr(value)
	if !isUnicast(addr) || addr.Is4In6() {
		return addr, problem{message: "not the address of a host"}
	}
	return addr, problem{}
}

// parseNetwork reads a network, or a single address as a /32 or /128 network.
func parseNetwork(value string) (netip.Prefix, problem) {
	p, err := netip.ParsePrefix(value)
	if addr, addrErr := netip.ParseAddr(value); addrErr == nil && addr.Zone() == "" {
		p = netip.PrefixFrom(addr, addr.BitLen())
		err = nil
	}
	switch {
	case err != nil || p.Addr().Is4In6():
		return p, problem{message: "not a network such as 192.0.2.0/24"}
	case p != p.Masked():
		return p, problem{message: "host bits are set: the network is " + p.Masked().String()}
	}
	return p, problem{}
}

func parseInterfaceName(value string) (string, problem) {
	prob := checkInterface(value)
	return value, problem{message: prob.message} // readOptions fills in the legal field
}

func numberParser(low, high int) func(string) (int, problem) {
	return func(value string) (int, problem) {
		n, err := strconv.Atoi(value)
		if err == nil && low <= n && n <= high {
			return n, problem{}
		}
		return 0, problem{message: fmt.Sprintf("not a number from %d to %d", low, high)}
	}
}

func parsePacketMark(value string) (uint32, problem) {
	if mark, err := strconv.ParseUint(value, 0, 32); err == nil && mark != 0 {
		return uint32(mark), problem{}
	}
	return 0, problem{message: "not a mark from 1 to 0xffffffff"}
}

// parseRoutingTable reads the number of a routing table, or "main".
func parseRoutingTable(value string) (int, problem) {
	switch value {
	case "main":
		return netif.MainTable, problem{}
	case "local", "255":
		return 0, problem{message: "only the kernel can use this table"}
	}
	parse := numberParser(1, math.MaxInt32)
	return parse(value)
}
