package load

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// vrrpBlock is one [[vrrp]]: the result, and the places of its parts.
type vrrpBlock struct {
	config.VRRP
	*table
	iface     field[string]
	addresses []listed[config.ExtraAddress]
	peers     []listed[netip.Addr]
	extra     []listed[config.ExtraAddress] // the key also
	allVIPs   []listed[config.ExtraAddress] // addresses, followed by extra
	routes    []listed[config.Route]
	rules     []listed[config.Rule]
	byNode    map[string]field[int64] // the priority of each named node; nil if all share one number
	track     []trackBlock
	// These are true if errors left the list addresses or the list peers incomplete.
	addressesInvalid, peersInvalid bool

	// indexVIPs sets these fields.
	position     int                   // the index in document.vrrp
	interfaces   []string              // the result of VRRP.Interfaces
	vipInterface map[netip.Addr]string // the result of VRRP.InterfaceOf for each VIP
}

// defaultPriority is from RFC 9568, section 5.2.4.
const defaultPriority = 100

// maxAdvertised is the most addresses that an advert can contain, because it counts them in one byte.
const maxAdvertised = 255

// templateExample is an example of a template, which finds an interface by its network.
const templateExample = `: '{{ GetAllInterfaces | include "network" "192.0.2.0/24" | attr "name" }}'`

var defaultVRRP = defaults[config.VRRP](vrrpKeys)

func (l *loader) decodeVRRP(t *table) *vrrpBlock {
	b := &vrrpBlock{VRRP: defaultVRRP(), table: t}
	t.fill(vrrpKeys, &b.VRRP)
	legal := interfaceLegal
	if n := t.child("interface"); n != nil && n.Kind == syntax.Table {
		legal += "; if the nodes have different ones, a template" + templateExample
	}
	b.iface = t.text("interface", legal)
	b.checkAdverts()

	peers, peersRead := readList(t, "peers", parsed[netip.Addr]{peerLegal, parsePeer}, refusePeer)
	b.peers = peers
	b.Peers = parsedValues(peers)
	b.peersInvalid = !peersRead
	if nodesKnown := l.decodePriority(t, b); !nodesKnown {
		l.nodesUnknown = true
	}

	addresses, complete := t.advertisedAddresses()
	b.addresses = slicesx.Map(addresses, func(f field[string]) listed[config.ExtraAddress] {
		return listed[config.ExtraAddress]{field: f}
	})
	extraAddress := parsed[config.ExtraAddress]{alsoLegal, parseExtraAddress}
	extra, extraRead := readList[config.ExtraAddress](t, "also", extraAddress, nil)
	b.extra = extra
	route := parsed[config.Route]{routeLegal, parseRoute}
	b.routes, _ = readList[config.Route](t, "routes", route, nil)
	routingRule := parsed[config.Rule]{ruleLegal, parseRule}
	b.rules, _ = readList[config.Rule](t, "rules", routingRule, nil)
	for _, f := range b.extra {
		l.expectOnHost(f.field, f.parsed.Interface, "the address is missing")
	}
	for _, f := range b.routes {
		l.expectOnHost(f.field, f.parsed.Interface, "the route is missing")
	}

	b.checkGARP()
	b.Proxy = l.decodeProxy(t)
	b.track = l.decodeTrack(t)
	b.VRRP.Notify = l.decodeNotify(t, vrrpNotifyKeys, config.NotifyStates())
	refuseTwice := refuseDuplicates[string]("this unit occurs twice", unitLegal)
	units, _ := readList(t, "units", parsed[string]{unitLegal, parseUnit}, refuseTwice)
	b.VRRP.Units = parsedValues(units)
	hasAddresses := len(addresses) > 0 || len(b.extra) > 0
	mayHaveAddresses := hasAddresses || !complete
	b.VRRP.Move = l.decodeMove(t, mayHaveAddresses)
	if !complete || !extraRead {
		l.vipsUnknown = true
	}

	if t.has("peers") && b.VMAC {
		t.found.add(t.at("vmac"), problem{
			message: "vmac does not work with peers, because switches learn the MAC address from multicast adverts",
			legal:   "only without peers",
		})
	}
	if t.isSet("preempt_delay") && t.isSet("preempt") && !b.Preempt {
		t.found.add(t.at("preempt_delay"), problem{
			message: "no effect with preempt = false",
			legal:   "only one of the two settings",
		})
	}
	holdsNothing := !hasAddresses && len(b.routes) == 0 && len(b.rules) == 0
	runsNothing := b.VRRP.Notify == nil && b.VRRP.Move == nil && len(b.VRRP.Units) == 0
	if complete && holdsNothing && runsNothing {
		t.found.warn(t.at("addresses"), problem{
			message: "this virtual router has no effect: it has no addresses and no hooks",
			legal:   vipLegal + "; or a program in [vrrp.move] that moves them",
		})
	}

	b.VRRP.Track = trackers(b.track)
	b.Also = parsedValues(b.extra)
	b.Routes = parsedValues(b.routes)
	b.Rules = parsedValues(b.rules)
	for _, e := range b.Also {
		l.host.vips[e.Prefix.Addr()] = true
	}
	return b
}

// advertisedAddresses reads the list "addresses", which may be empty. The result complete is false after an error.
func (t *table) advertisedAddresses() (addresses []field[string], complete bool) {
	n := t.child("addresses")
	isEmptyList := n != nil && n.Kind == syntax.Array && len(n.Children) == 0
	if isEmptyList {
		return nil, true
	}
	addresses, complete = t.strings("addresses", vipLegal)
	if len(addresses) > maxAdvertised {
		t.found.add(addresses[maxAdvertised].place, problem{
			message: "an advert can contain only 255 addresses",
			legal:   "at most 255, and any others in the also setting",
		})
		return addresses[:maxAdvertised], false
	}
	return addresses, complete
}

// decodePriority reads one number, or a table of numbers by node name. It returns false if the node names are unknown
// because of an error.
func (l *loader) decodePriority(t *table, b *vrrpBlock) bool {
	v, ok := t.get("priority")
	_, isNumber := wholeNumber(v.node)
	switch {
	case !ok || isNumber:
		f := t.number("priority", 1, 255)
		if f.valid() {
			b.Priorities.All = uint8(f.or(defaultPriority))
		}
		return f.valid()
	case v.node.Kind != syntax.Table:
		v.reportType("a number or a table of nodes", "1 to 255, or { lvs1 = 150, lvs2 = 100 }", "")
	case len(v.node.Children) == 0:
		v.found.add(v.place, problem{
			message: "an empty table",
			legal:   "a priority for each node: { lvs1 = 150, lvs2 = 100 }",
		})
	default:
		if reported := v.reportDotted(); reported {
			return false
		}
		return l.decodePriorities(v.table(), b)
	}
	return false
}

// decodePriorities reads a table of priorities. It returns false if a key is not the name of a node.
func (l *loader) decodePriorities(nodes *table, b *vrrpBlock) bool {
	b.byNode = map[string]field[int64]{}
	b.Priorities.ByNode = map[string]uint8{}
	for _, node := range nodes.keys() {
		at := nodes.atKey(node)
		switch {
		case isMisplacedKey(at.node):
			l.found.add(at, problem{
				message: "this [[vrrp]] setting ended up in the priority table",
				legal:   "the setting above [vrrp.priority], or priority = { lvs1 = 150, lvs2 = 100 }",
			})
			if node == "addresses" || node == "also" {
				l.vipsUnknown = true
			}
		case !isName(node):
			l.found.add(at, problem{message: "not the name of a node", legal: nameLegal})
		default: // the name of a node is known even if its priority is wrong
			priority := nodes.number(node, 1, 255)
			b.byNode[node] = priority
			b.Priorities.ByNode[node] = uint8(priority.or(defaultPriority))
		}
	}
	return len(b.byNode) == len(nodes.node.Children)
}

// isMisplacedKey reports whether an entry in a table of priorities is a key of [[vrrp]] that follows the
// header [vrrp.priority] by mistake.
func isMisplacedKey(n *syntax.Node) bool { return vrrpKeys.find(n.Key) != nil }

// checkGARP checks that each burst of announcements ends before the next one.
func (b *vrrpBlock) checkGARP() {
	t := b.subtable("garp")
	g := b.GARP
	if t == nil || !t.valid("burst") || !t.valid("spacing") {
		return
	}
	length := time.Duration(g.Burst-1) * g.Spacing
	tooEarly := func(key string, delay time.Duration) bool {
		return t.valid(key) && delay != 0 && delay <= length
	}
	var key string // of the announcement that comes too early
	var delay time.Duration
	switch {
	case tooEarly("again", g.Again):
		key = "again"
		delay = g.Again
	case tooEarly("refresh", g.Refresh):
		key = "refresh"
		delay = g.Refresh
	default:
		return
	}

	at := t.at(key)
	message := "the first burst is not complete by then"
	if !t.has(key) {
		at = t.place
		message = fmt.Sprintf("the first burst takes longer than %s = %q", key, phrase.Duration(delay, phrase.Exact))
	}
	t.found.add(at, problem{
		message: message,
		legal:   fmt.Sprintf("more than (burst - 1) * spacing = %q", phrase.Duration(length, phrase.Exact)),
	})
}

// resolveVIPs sets the addresses of all blocks. Templates come last, because they have to leave the other VIPs out of
// this host's addresses.
func (l *loader) resolveVIPs() {
	for _, templatePass := range []bool{false, true} {
		var vips []netip.Addr
		for _, b := range l.vrrp {
			for i := range b.addresses {
				f := &b.addresses[i]
				inThisPass := isTemplate(f.value) == templatePass
				if !f.good || !inThisPass {
					continue
				}
				f.parsed, f.good = l.resolve(f.field, b.addressParser(l))
				if f.good {
					vips = append(vips, f.parsed.Prefix.Addr())
				}
			}
		}
		for _, a := range vips {
			l.host.vips[a] = true
		}
	}

	for _, b := range l.vrrp {
		good := slicesx.Filter(b.addresses, listed[config.ExtraAddress].isGood)
		b.addressesInvalid = len(good) < len(b.addresses)
		l.vipsUnknown = l.vipsUnknown || b.addressesInvalid
		b.addresses = good
		b.allVIPs = slices.Concat(good, b.extra)
		addresses := parsedValues(good)
		hasOptions := func(e config.ExtraAddress) bool {
			return e != config.ExtraAddress{Prefix: e.Prefix}
		}
		b.VRRP.Addresses = slicesx.Map(addresses, func(e config.ExtraAddress) netip.Prefix { return e.Prefix })
		b.VRRP.Attributes = slicesx.Filter(addresses, hasOptions)
	}
}

// addressParser returns a parser that works like parseExtraAddress. If the prefix length is missing, this parser
// suggests the length of the address's network.
func (b *vrrpBlock) addressParser(l *loader) func(string) (config.ExtraAddress, problem) {
	return func(text string) (config.ExtraAddress, problem) {
		e, prob := parseExtraAddress(text)
		if address, err := netip.ParseAddr(text); err == nil && prob.suggestion != "" {
			if bits := b.networkLength(l, address); bits > 0 {
				meant := netip.PrefixFrom(address, bits)
				prob.suggestion = strconv.Quote(meant.String())
			}
		}
		return e, prob
	}
}

// networkLength returns the prefix length of the network that contains an address. It takes the length from a netmask
// in the block, or else from this host's addresses. It returns 0 if neither provides one.
func (b *vrrpBlock) networkLength(l *loader, address netip.Addr) int {
	for _, n := range b.node.Children {
		isNetmaskKey := foreignByTable["vrrp"][n.Key] == netmaskAdvice
		mask := net.ParseIP(n.Text).To4()
		if isNetmaskKey && mask != nil && address.Is4() {
			bits, _ := net.IPMask(mask).Size()
			return bits
		}
	}
	for _, a := range l.host.addresses {
		if a.Prefix.Contains(address) && !a.Prefix.IsSingleIP() {
			return a.Prefix.Bits()
		}
	}
	return 0
}

// reportDotted reports an error if v contains unquoted names with dots, which TOML reads as tables. It returns true in
// that case.
func (v value) reportDotted() bool {
	var pairs []string
	found := false
	for _, n := range v.node.Children {
		leaf := n
		for leaf.Kind == syntax.Table && len(leaf.Children) > 0 {
			leaf = leaf.Children[0]
			found = true
		}
		pairs = append(pairs, n.Key+" = "+leaf.Text)
	}
	if !found {
		return false
	}
	prob := problem{
		message: "expected the names of the nodes, not their addresses",
		legal:   "short host names: { lvs1 = 150, lvs2 = 100 }",
	}
	notNumeric := func(key string) bool { return strings.Trim(key, "0123456789") != "" }
	if slices.ContainsFunc(v.table().keys(), notNumeric) {
		prob = problem{
			message:    "TOML needs quotes around a name with dots, but the name of a node ends before the first dot",
			legal:      "{ lvs1 = 150, lvs2 = 100 }",
			suggestion: "{ " + commaList(pairs) + " }",
		}
	}
	v.found.add(v.place, prob)
	return true
}
