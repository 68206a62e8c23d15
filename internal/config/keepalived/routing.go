package keepalived

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// routes translates the routes and rules that move with the addresses. Without one of its words, a route or rule could
// match other packets or send them elsewhere, so an entry that can't be kept whole becomes a comment.
func (t *translator) routes(s *statement, r *router) {
	add := func(list, entry *statement, key, text string, lost []string) {
		if len(lost) == 0 {
			r.add(list.Place, key, quote(text))
			return
		}
		r.omit(key, quote(entry.text()))
		t.notes.todo(entry.Place, entry.text(),
			"is only a comment in the result, because haldir's %s don't support `%s`: "+
				"rewrite it (docs/reference/keys.md), or add and remove it in the scripts of [vrrp.notify]",
			key, shorten(lost[0]))
	}
	for _, list := range s.all("virtual_routes") {
		for _, route := range list.items() {
			text, lost := t.route(route, r)
			if text == "" && len(lost) == 0 {
				t.notes.todo(route.Place, route.text(), "not a route, so keepalived ignores it")
				continue
			}
			add(list, route, "routes", text, lost)
		}
	}
	for _, list := range s.all("virtual_rules") {
		for _, rule := range list.items() {
			text, lost := t.rule(rule)
			add(list, rule, "rules", text, lost)
		}
	}
}

// route returns a route in the syntax of the ip command, with the destination first, and the words that it can't keep.
// The text is empty if the route has no destination.
func (t *translator) route(s *statement, r *router) (text string, lost []string) {
	var kind, to, rest, onlink, scope string
	var families []string
	hasGateway, hasNextHop := false, false
	words := s.words()
	for len(words) > 0 {
		word := words.next()
		switch word {
		case "blackhole", "unreachable", "prohibit":
			kind = word + " "
		case "to":
			to = words.next()
		case "via", "gw":
			if isFamily(words.peek()) {
				families = append(families, words.next())
			}
			rest += " via " + words.next()
			hasGateway = true
		case "nexthop":
			if hasNextHop {
				lost = append(lost, "nexthop ... nexthop")
			}
			hasNextHop = true
		case "weight": // means nothing with one next hop
			words.next()
		case "dev":
			device := words.next()
			if device == r.vmacName || device == r.ifname {
				device = r.ifname
			} else {
				t.reportNoTrack(s)
			}
			rest += " dev " + device
		case "src", "table", "metric":
			rest += " " + word + " " + words.next()
		case "priority", "preference":
			rest += " metric " + words.next()
		case "onlink":
			onlink = " onlink"
		case "scope":
			scope = words.next()
		case "inet", "inet6":
			families = append(families, word)
		case "no_track": // doesn't change the route
		default:
			_, isPrefix := parsePrefix(word)
			isDestination := isPrefix || word == "default" || word == "default6"
			if isDestination && to == "" {
				to = word
			} else {
				lost = append(lost, word)
			}
		}
	}
	if to == "" {
		return "", lost
	}

	// In haldir, "default" is IPv4 unless the gateway or the source is IPv6.
	if to == "default6" {
		to = "::/0"
	}
	if p, ok := parsePrefix(to); ok && p.Bits() == 0 && p.Addr().Is6() == hasIPv6(rest) {
		to = "default"
	}
	if rest == "" && kind == "" {
		rest += " dev " + r.ifname
	}
	text = kind + to + rest + onlink

	ownScope := "global" // the one that haldir derives
	if kind == "" && !hasGateway {
		ownScope = "link"
	}
	if scope != "" && scope != ownScope && !hasIPv6(text) { // IPv6 routes have no scope
		lost = append(lost, "scope "+scope)
	}
	return text, append(lost, otherFamilies(families, text)...)
}

// rule returns a routing rule in the syntax of the ip command, and the words that it can't keep. A rule without a
// priority gets the priority that keepalived would assign.
func (t *translator) rule(s *statement) (text string, lost []string) {
	var families []string
	hasPriority := false
	words := s.words()
	for len(words) > 0 {
		word := words.next()
		switch word {
		case "from", "to", "iif", "fwmark":
			text += " " + word + " " + words.next()
		case "table", "lookup":
			text += " lookup " + words.next()
		case "priority", "preference", "pref", "order":
			text += " priority " + words.next()
			hasPriority = true
		case "inet", "inet6":
			families = append(families, word)
		case "no_track": // doesn't change the rule
		default:
			lost = append(lost, word)
		}
	}
	if !hasPriority {
		const firstPriority = 16384 // keepalived counts down from here
		priority := firstPriority - t.numberedRules
		text += " priority " + strconv.Itoa(priority)
		t.numberedRules++
	}
	return strings.TrimSpace(text), append(lost, otherFamilies(families, text)...)
}

func isFamily(word string) bool { return word == "inet" || word == "inet6" }

// otherFamilies returns those of the words inet and inet6 that don't follow from the addresses in a route or rule.
func otherFamilies(families []string, text string) []string {
	return slices.DeleteFunc(families, func(family string) bool { return (family == "inet6") == hasIPv6(text) })
}

// hasIPv6 reports whether one of the words in a text is an IPv6 address or network.
func hasIPv6(text string) bool {
	return slices.ContainsFunc(strings.Fields(text), func(word string) bool {
		address, err := netip.ParseAddr(bareAddress(word))
		return err == nil && address.Is6()
	})
}
