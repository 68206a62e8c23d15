package keepalived

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

var (
	// addressLike matches what may be an address, also within a word such as -h192.0.2.11.
	addressLike = lazyregexp.New(`\d+(?:\.\d+){3}|[[:xdigit:]]*(?::[[:xdigit:]]*){2,}`)
	nameLike    = lazyregexp.New(`[[:alnum:]-]+`)
	// singleSource matches the source of a route or a rule in TOML, unless it is a network.
	singleSource = lazyregexp.New(`\b(?:src|from) [^ /"]+(?:/32|/128)?[ "]`)
)

// reportOwnValues names the values that may be right only on this node. It is for an import of one file, which has
// nothing to compare them with. The parameter others lists the nodes of which only the priority is known.
func (t *translator) reportOwnValues(others []Source) {
	search := ownValues{notes: t.notes, nodes: []string{t.Node}}
	for _, other := range others {
		search.nodes = append(search.nodes, other.Node)
	}
	for _, r := range t.routers {
		search.virtual = append(search.virtual, slicesx.Map(r.addresses, netip.Prefix.Addr)...)
	}

	for _, r := range t.routers {
		search.inPrograms(r.block, r.track)
		search.inSources(r.item("routes"))
		search.inSources(r.item("rules"))
	}
	for _, g := range t.groups {
		search.inPrograms(g.block, g.track)
	}
	for _, svc := range t.services {
		if svc.leftOut == "" {
			search.inService(svc)
		}
	}
}

// ownValues finds and reports the addresses and names of single hosts.
type ownValues struct {
	notes   *notes
	nodes   []string
	virtual []netip.Addr
}

func (o ownValues) inPrograms(b *block, track []*tracker) {
	for _, tr := range track {
		words := slices.Concat(tr.command, tr.options)
		o.inText(tr.Place, strings.Join(words, " "))
	}
	for _, table := range slicesx.Filter(b.tables, (*block).isNotifyTable) {
		for _, it := range table.items {
			o.inText(it.Place, strings.Join(it.command, " "))
		}
	}
}

func (o ownValues) inSources(list *item) {
	if list == nil {
		return
	}
	for _, source := range singleSource().FindAllString(list.value(), -1) {
		o.inText(list.Place, source)
	}
}

// inService assumes that a pool of several servers is the same on all nodes.
func (o ownValues) inService(svc *service) {
	items := []*item{svc.item("sorry")}
	if len(svc.real) == 1 {
		o.inPrograms(svc.block, nil)
		only := svc.real[0]
		items = append(items, only.item("address"))
		for _, check := range only.checks {
			items = append(items, check.item("address"), check.item("command"))
		}
	}
	for _, it := range items {
		if it != nil && it.leftOut == "" {
			o.inText(it.Place, it.value())
		}
	}
}

// inText quotes only what it finds, because the rest of a command may be a password.
func (o ownValues) inText(at Place, text string) {
	addresses := slicesx.Filter(addressLike().FindAllString(text, -1), o.isHostAddress)
	isNode := func(word string) bool { return slices.Contains(o.nodes, word) }
	names := slicesx.Filter(nameLike().FindAllString(text, -1), isNode)
	for _, value := range slices.Concat(addresses, names) {
		o.notes.todo(at, value,
			"now applies to all nodes, but only one file was read: if each node has its own value here, "+
				`import the files of all nodes. For a server on the node itself, write "local", or 127.0.0.1 in a command`)
	}
}

func (o ownValues) isHostAddress(text string) bool {
	a, err := netip.ParseAddr(text)
	return err == nil && a.IsGlobalUnicast() && !slices.Contains(o.virtual, a)
}

// mayBeOwn reports whether an address is near a VIP, as those of the nodes usually are. Many files omit the length of
// the prefix.
func (t *translator) mayBeOwn(a netip.Addr) bool {
	usualLength := 64
	if a.Is4() {
		usualLength = 24
	}
	near := func(p netip.Prefix) bool { return netip.PrefixFrom(p.Addr(), min(p.Bits(), usualLength)).Contains(a) }
	return slices.ContainsFunc(t.routers, func(r *router) bool { return slices.ContainsFunc(r.addresses, near) })
}
