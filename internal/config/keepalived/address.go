package keepalived

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// addresses translates the VIPs, and the excluded ones, which adverts do not list.
func (t *translator) addresses(s *statement, r *router) (listed, excluded []string) {
	for _, a := range s.entries("virtual_ipaddress") {
		p, ok := parsePrefix(a.name)
		if ok && r.isOtherFamily(p) {
			t.notes.todo(a.Place, a.name,
				"keepalived ignores it, because the first address has a different family: "+
					"move it to virtual_ipaddress_excluded, or to the key `also` of haldir")
			continue
		}
		listed = append(listed, t.address(a, r)...)
	}
	for _, a := range s.entries("virtual_ipaddress_excluded") {
		excluded = append(excluded, t.address(a, r)...)
	}
	return listed, excluded
}

// isOtherFamily reports whether p and the router's first address belong to different families.
func (r *router) isOtherFamily(p netip.Prefix) bool {
	return len(r.addresses) > 0 && p.Addr().Is6() != r.addresses[0].Addr().Is6()
}

// address translates one line of virtual_ipaddress or virtual_ipaddress_excluded. It returns nil if keepalived ignores
// the line.
func (t *translator) address(a *statement, r *router) []string {
	p, ok := parsePrefix(a.name)
	if !ok {
		t.notes.todo(a.Place, a.name, "not an address, so keepalived ignores it")
		return nil
	}
	r.addresses = append(r.addresses, p)
	text := p.String()
	onOtherInterface := false
	words := queue(a.args)
	for len(words) > 0 {
		word := words.next()
		switch word {
		case "dev":
			device := words.next()
			switch device {
			case r.ifname, r.vmacName: // the default
			case "lo":
				t.notes.differs(a.Place, "dev lo",
					"the address is on the interface of the virtual router, because haldir puts none on lo")
			default:
				text += " dev " + device
				onOtherInterface = true
			}
		case "label", "scope":
			text += " " + word + " " + words.next()
		case "brd", "broadcast":
			value := words.next()
			if value != "+" && value != "-" {
				text += " broadcast " + value
			}
		case "peer":
			words.next()
			t.notes.differs(a.Place, word, "haldir does not support point-to-point addresses")
		case "preferred_lft", "track_group":
			words.next()
		case "-nodad", "no_track": // nothing to translate
		case "home", "mngtmpaddr", "noprefixroute", "autojoin", "use_vmac":
			t.notes.differs(a.Place, word, "an address can have only dev, label, scope and brd")
		default:
			t.notes.todo(a.Place, word, "keepalived ignores this in the line of an address")
		}
	}
	if onOtherInterface {
		t.reportNoTrack(a)
	}
	return []string{quote(text)}
}

// reportNoTrack adds a note if an address or a route on another interface has no_track.
func (t *translator) reportNoTrack(s *statement) {
	if slices.Contains(s.args, "no_track") {
		t.notes.todo(s.Place, "no_track",
			"haldir has no such option, so a node that loses this address or route with its "+
				"interface hands over to one that has it: if it must not, remove the address or route from the result")
	}
}

// routes translates the routes and rules that move with the addresses.
func (t *translator) routes(s *statement, r *router) {
	for _, list := range s.all("virtual_routes") {
		for _, route := range list.items() {
			if text := t.route(route, r); text != "" {
				r.add(list.Place, "routes", quote(text))
			}
		}
	}
	for _, list := range s.all("virtual_rules") {
		for _, rule := range list.items() {
			r.add(list.Place, "rules", quote(t.rule(rule)))
		}
	}
}

// route returns a route in the syntax of the ip command, with the destination first. It returns "" if the route has no
// destination.
func (t *translator) route(s *statement, r *router) string {
	const oneHop = "haldir uses only the first next hop of a route"
	var kind, to, rest, onlink string
	hops := 0
	words := s.words()
	for len(words) > 0 {
		word := words.next()
		switch word {
		case "blackhole", "unreachable", "prohibit":
			kind = word + " "
		case "to":
			to = words.next()
		case "via", "gw":
			gateway := words.next()
			hops++
			if hops == 1 {
				rest += " via " + gateway
			}
		case "or":
			words.next()
			t.notes.differs(s.Place, s.text(), oneHop)
		case "nexthop":
			if hops > 0 {
				t.notes.differs(s.Place, s.text(), oneHop)
			}
		case "dev":
			device := words.next()
			switch {
			case hops > 1: // the device of a further next hop
			case device == r.vmacName, device == r.ifname:
				rest += " dev " + r.ifname
			default:
				rest += " dev " + device
				t.reportNoTrack(s)
			}
		case "src", "table", "metric":
			rest += " " + word + " " + words.next()
		case "priority", "preference":
			rest += " metric " + words.next()
		case "onlink":
			onlink = " onlink"
		case "weight", "scope": // the weight is that of a next hop, and the scope is derived from the next hop
			words.next()
		case "inet", "inet6", "no_track": // nothing to translate
		default:
			_, isPrefix := parsePrefix(word)
			isFirstPrefix := isPrefix && to == ""
			if isFirstPrefix || word == "default" {
				to = word
				continue
			}
			value := words.next()
			t.notes.differs(s.Place, strings.TrimSpace(word+" "+value),
				"a route can have only a destination, via, dev, src, metric, table and onlink")
		}
	}

	if p, ok := parsePrefix(to); ok && p.Bits() == 0 {
		to = "default"
	}
	if to == "" {
		t.notes.todo(s.Place, s.text(), "not a route, so keepalived ignores it")
		return ""
	}
	if rest == "" && kind == "" {
		rest += " dev " + r.ifname
	}
	return kind + to + rest + onlink
}

// rule returns a routing rule in the syntax of the ip command. A rule without a priority gets the priority that
// keepalived would assign.
func (t *translator) rule(s *statement) string {
	text := ""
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
		case "inet", "inet6", "no_track": // nothing to translate
		default:
			value := words.next()
			t.notes.differs(s.Place, strings.TrimSpace(word+" "+value),
				"a rule can have only from, to, iif, fwmark, lookup and priority")
		}
	}
	if !hasPriority {
		const firstPriority = 16384 // keepalived counts down from here
		priority := firstPriority - t.numberedRules
		text += " priority " + strconv.Itoa(priority)
		t.numberedRules++
	}
	return strings.TrimSpace(text)
}
