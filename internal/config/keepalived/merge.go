package keepalived

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// merge combines the configurations of all nodes. haldir uses the same config on all nodes, so a setting that only one
// node has applies to all nodes. If the nodes differ in a setting, the first node's value applies. The parameter others
// lists the nodes of which only the priority is known.
func merge(nodes []*translator, others []Source, ns *notes) []*block {
	first := nodes[0]
	for _, t := range nodes {
		for _, r := range t.routers {
			r.node = t.Node
			same := firstOf(first.routers, r.isSame)
			if same == nil {
				first.routers = append(first.routers, r)
				same = r
			}
			same.perNode = append(same.perNode, r)
		}
	}

	mergePrograms(nodes, ns)
	for _, t := range nodes[1:] {
		first.mergeNonRouters(t)
	}

	for _, r := range first.routers {
		if r.instance == "" && first.Node == "" {
			continue // its comment asks the user to set the priorities
		}
		tracks := slicesx.Map(r.perNode, func(r *router) []*tracker { return r.track })
		r.track = mergeTrackers(tracks, r.nodes(), ns)
		first.checkChangeover(r, others)
		first.preemption(r)
		blocks := slicesx.Map(r.perNode, func(r *router) *block { return r.block })
		r.mergeHooks(blocks, r.nodes())
		for _, other := range r.perNode[1:] {
			r.mergeRouter(other, ns)
		}
		r.sortPeers()
		nodeCount := len(r.perNode) + len(others)
		first.checkPeers(r, nodeCount)
		first.priorities(r, others)
	}
	return first.blocks()
}

// mergePrograms combines the notifications and trackers of each group and service. The first node that has the group
// or service gets the result, and the other nodes lose theirs.
func mergePrograms(nodes []*translator, ns *notes) {
	names := slicesx.Map(nodes, func(t *translator) string { return t.Node })
	seen := map[string]bool{}
	for _, t := range nodes {
		for _, g := range t.groups {
			if !seen[g.key()] {
				seen[g.key()] = true
				versions := g.onEachNode(nodes)
				tracks := slicesx.Map(versions, func(o *group) []*tracker { return o.track })
				g.track = mergeTrackers(tracks, names, ns)
				blocks := slicesx.Map(versions, func(o *group) *block { return o.block })
				g.mergeHooks(blocks, names)
			}
		}
		for _, svc := range t.services {
			if len(nodes) > 1 && !seen[svc.key()] {
				seen[svc.key()] = true
				svc.mergeHooks(svc.onEachNode(nodes), names)
			}
		}
	}
}

// onEachNode returns each node's version of the group. It is empty for a node that lacks the group.
func (g *group) onEachNode(nodes []*translator) []*group {
	return slicesx.Map(nodes, func(t *translator) *group {
		if own := t.sameGroup(g); own != nil {
			return own
		}
		return &group{block: &block{}}
	})
}

// onEachNode returns each node's table for the service. It is empty for a node that lacks the service.
func (svc *service) onEachNode(nodes []*translator) []*block {
	return slicesx.Map(nodes, func(t *translator) *block {
		if own := t.sameService(svc); own != nil {
			return own.block
		}
		return &block{}
	})
}

// key is the same for a group on all nodes.
func (g *group) key() string { return g.head + g.value("name") }

// key is the same for a service on all nodes.
func (svc *service) key() string { return svc.protocol + svc.value("listen") }

// sameGroup returns the node's own version of a group, or nil.
func (t *translator) sameGroup(g *group) *group {
	return firstOf(t.groups, func(own *group) bool { return own.key() == g.key() })
}

// sameService returns the node's own version of a service, or nil.
func (t *translator) sameService(svc *service) *service {
	return firstOf(t.services, func(own *service) bool { return own.key() == svc.key() })
}

// nodes returns the names of the nodes that have the virtual router.
func (r *router) nodes() []string {
	return slicesx.Map(r.perNode, func(r *router) string { return r.node })
}

// isOnNode reports whether a node has the virtual router.
func (r *router) isOnNode(node string) bool { return slices.Contains(r.nodes(), node) }

// priorities writes the priority of each node.
func (t *translator) priorities(r *router, others []Source) {
	list := slicesx.Map(r.perNode, func(r *router) string {
		return fmt.Sprintf("%s = %d", r.node, r.priority)
	})
	for _, o := range others {
		list = append(list, fmt.Sprintf("%s = %d", o.Node, o.Priority))
		if len(t.routers) > 1 {
			t.notes.todo(Place{File: o.Node}, fmt.Sprint("priority ", o.Priority),
				"was used for all virtual routers: correct those that this node should serve")
		}
	}
	p := r.item("priority")
	if len(list) == 1 {
		reported := t.reportSplitPair(r)
		if !reported {
			t.notes.todo(Place{File: p.File}, "priority",
				"is known for only one node: "+
					"import all nodes together, each with its file or its priority (lvs1=FILE lvs2=100)")
		}
	}
	if r.node == "" {
		p.comment = "only of this node; for all nodes: { lvs1 = 150, lvs2 = 100 }"
		return
	}
	p.values[0] = "{ " + strings.Join(list, ", ") + " }"
}

// reportSplitPair adds a note if another node has a virtual router that seems to be the same as r, but has a different
// ID. It returns false if there is no such router.
func (t *translator) reportSplitPair(r *router) bool {
	for _, other := range t.routers {
		if other.id == r.id || other.isOnNode(r.node) {
			continue
		}
		a, b := r, other
		if slices.Index(t.routers, b) < slices.Index(t.routers, a) {
			a, b = b, a // so that the calls for both routers yield the same note
		}
		what := "addresses for " + a.instance
		if a.instance != b.instance {
			isShared := func(p netip.Prefix) bool { return slices.Contains(b.addresses, p) }
			shared, found := slicesx.Find(a.addresses, isShared)
			if !found {
				continue
			}
			what = "names for " + shared.Addr().String()
		}
		for _, one := range []*router{a, b} {
			t.notes.todo(one.item("router_id").Place, fmt.Sprint("virtual_router_id ", one.id),
				"%s and %s have different IDs and %s, so neither takes over from the other: "+
					"correct this in keepalived, and import the files again", a.node, b.node, what)
		}
		return true
	}
	return false
}

// isSame reports whether r and other are the same virtual router, and so can be merged. Two instances of one node are
// never merged.
func (r *router) isSame(other *router) bool {
	if other.isIPv6 != r.isIPv6 || other.isOnNode(r.node) {
		return false
	}
	sameName := other.instance == r.instance
	if other.id == r.id {
		return sameName || slices.Equal(other.addresses, r.addresses)
	}
	sharesAddress := len(r.addresses) > 0 && slices.Contains(other.addresses, r.addresses[0])
	return sameName && sharesAddress
}

// preemption sets preempt and preempt_delay, which in haldir apply to all nodes. keepalived sets them for each node.
// Without weights, these settings matter only on the node with the highest priority, because only that node preempts.
func (t *translator) preemption(r *router) {
	top := slices.MaxFunc(r.perNode, func(a, b *router) int {
		return cmp.Compare(a.priority, b.priority)
	})
	topPreempts := top.item("preempt") == nil // the key is only ever set to false
	var noPreempt []string
	for _, own := range r.perNode {
		if own.item("preempt") != nil {
			noPreempt = append(noPreempt, own.node)
		}
	}
	for _, key := range []string{"preempt", "preempt_delay"} {
		it := top.item(key)
		r.remove(key)
		if it != nil {
			r.items = append(r.items, it)
		}
	}

	nodesAgree := len(noPreempt) == 0 || len(noPreempt) == len(r.perNode)
	if nodesAgree || !t.weighted(r) {
		return
	}
	r.remove("preempt")
	const only = "only %s has nopreempt, but haldir has one setting for all nodes. " +
		"It was left out, because weights move the addresses only with preemption. "
	if topPreempts {
		t.notes.differs(r.Place, r.instance,
			only+"The node with the highest priority always takes over", strings.Join(noPreempt, ", "))
		return
	}
	t.notes.todo(r.Place, r.instance,
		only+"So the addresses return to %s after its recovery. "+
			"If they must not, set preempt = false, and remove the weights", strings.Join(noPreempt, ", "), top.node)
}

// weighted reports whether a tracker can change the priority of a router.
func (t *translator) weighted(r *router) bool {
	changes := func(k *tracker) bool {
		return k.weight != 0 || slices.Contains(k.options, "number = true")
	}
	return slices.ContainsFunc(t.trackersOf(r), changes)
}

// trackersOf returns the trackers of a router and of its group.
func (t *translator) trackersOf(r *router) []*tracker {
	for _, g := range t.groups {
		if slices.Contains(g.list("members"), r.value("name")) {
			return slices.Concat(r.track, g.track)
		}
	}
	return r.track
}

// mergeRouter adds the settings of the same router on another node.
func (r *router) mergeRouter(other *router, ns *notes) {
	r.mergeInterface(other)

	if peers := other.item("peers"); peers != nil {
		r.add(peers.Place, "peers", peers.values...)
	}
	if other.id != r.id {
		ns.differs(other.item("router_id").Place, fmt.Sprint("router_id = ", other.id),
			"is different on %s: %d now applies to all nodes. "+
				"In keepalived the nodes ignore each other, so each of them is master", other.node, r.id)
	}

	merged := []string{"name", "router_id", "priority", "preempt", "preempt_delay", "peers"}
	other.remove(merged...)
	mayBeMissing := slices.Concat(merged, []string{"interface"})
	r.adopt(other.block, other.node, ns, mayBeMissing...)
}

// mergeInterface replaces the name of the interface by a template if the name is different on another node.
func (r *router) mergeInterface(other *router) {
	own := r.item("interface")
	if own == nil {
		r.ifname = other.ifname // adopt adds the key
		return
	}
	if other.item("interface") == nil || other.ifname == r.ifname {
		return
	}
	if n := r.network(); n.IsValid() {
		own.values[0] = inNetwork(n)
	} else {
		r.ifnames = append(r.ifnames, validName(r.ifname), validName(other.ifname))
		slices.Sort(r.ifnames)
		r.ifnames = slices.Compact(r.ifnames)
		const byName = `'{{ GetAllInterfaces | include "name" "^(%s)$" | attr "name" }}'`
		own.values[0] = fmt.Sprintf(byName, strings.Join(r.ifnames, "|"))
	}
	other.remove("interface")
}

// adopt adds the settings that only another node has, and reports the differences. It does not report that the other
// node lacks a key from the list except. Nor does it report missing notifications, which mergeHooks has combined.
func (b *block) adopt(other *block, node string, ns *notes, except ...string) {
	b.omitted = append(b.omitted, other.omitted...)
	for _, it := range b.items {
		missing := other.item(it.key) == nil
		if missing && !slices.Contains(except, it.key) {
			ns.differs(it.Place, it.assignment(), "is missing on %s, and now applies to all nodes", node)
		}
	}
	for _, it := range other.items {
		own := b.item(it.key)
		switch {
		case own == nil:
			b.items = append(b.items, it)
			ns.differs(it.Place, it.assignment(), "exists only on %s, and now applies to all nodes", node)
		case own.value() == it.value(): // the nodes agree
		case it.key == "user" && own.value() == quote(rootUser): // a check mustn't gain privileges on the other node
			own.values = it.values
			ns.todo(it.Place, it.assignment(),
				"is only set on %s, but now applies to all nodes: make sure that the check works without root", node)
		case it.list:
			b.add(it.Place, it.key, it.values...)
			ns.differs(it.Place, it.key, "is different on %s, and now contains the values of all nodes", node)
		default:
			ns.differs(it.Place, it.assignment(),
				"is different on %s: %s now applies to all nodes", node, own.value())
		}
	}

	for _, table := range b.tables {
		if !table.isNotifyTable() && other.sameTable(table) == nil {
			ns.differs(table.Place, table.subject(), "is missing on %s, and now applies to all nodes", node)
		}
	}
	for _, table := range other.tables {
		if own := b.sameTable(table); own != nil {
			own.adopt(table, node, ns)
			continue
		}
		b.tables = append(b.tables, table)
		ns.differs(table.Place, table.subject(), "exists only on %s, and now applies to all nodes", node)
	}
}

// sameTable returns the table under b with the same subject, or nil.
func (b *block) sameTable(table *block) *block {
	return firstOf(b.tables, func(own *block) bool { return own.subject() == table.subject() })
}

// subject returns the head of a table, followed by the value that distinguishes it from other tables of its kind.
func (b *block) subject() string {
	for _, key := range []string{"address", "path", "type"} {
		if it := b.item(key); it != nil {
			return b.head + " " + it.value()
		}
	}
	return b.head
}

// inNetwork returns a template that selects an interface by its network, because the interface can have a different
// name on each node.
func inNetwork(n netip.Prefix) string {
	return fmt.Sprintf(`'{{ GetAllInterfaces | include "network" "%s" | attr "name" }}'`, n)
}

// network returns the network of the first address that has one.
func (r *router) network() netip.Prefix {
	p, _ := slicesx.Find(r.addresses, func(p netip.Prefix) bool { return !p.IsSingleIP() })
	return p.Masked()
}

// mergeNonRouters adds the services, groups and global settings of another node.
func (t *translator) mergeNonRouters(other *translator) {
	const only = "exists only on %s, and now applies to all nodes"
	combine := func(own, theirs *block) {
		theirs.remove("name")
		own.adopt(theirs, other.Node, t.notes, "name")
	}
	for _, svc := range t.services {
		if other.sameService(svc) == nil && svc.leftOut == "" {
			t.notes.differs(svc.Place, "virtual_server", "is missing on %s, and now applies to all nodes", other.Node)
		}
	}
	for _, svc := range other.services {
		if own := t.sameService(svc); own != nil {
			combine(own.block, svc.block)
		} else {
			t.notes.differs(svc.Place, "virtual_server", only, other.Node)
			t.services = append(t.services, svc)
		}
	}
	for _, g := range other.groups {
		if own := t.sameGroup(g); own != nil {
			combine(own.block, g.block)
		} else {
			t.notes.differs(g.Place, "vrrp_sync_group", only, other.Node)
			t.groups = append(t.groups, g)
		}
	}
	t.sync = t.mergeGlobal(t.sync, other.sync, other.Node)
	t.timeouts = t.mergeGlobal(t.timeouts, other.timeouts, other.Node)
}

// mergeGlobal combines a global table with that of another node, and reports different values. Either may be nil.
func (t *translator) mergeGlobal(own, theirs *block, node string) *block {
	if own != nil && theirs != nil {
		own.adopt(theirs, node, t.notes)
	}
	return cmp.Or(own, theirs)
}

// checkPeers ensures that the list of peers contains the addresses of all nodes, or reports that some might be missing.
func (t *translator) checkPeers(r *router, nodes int) {
	it := r.item("peers")
	if it == nil {
		return
	}
	ownMayBeMissing := it.comment != "" // translator.peers adds the comment if there is no unicast_src_ip
	if !ownMayBeMissing {
		return
	}
	own := t.addressHere(r, it)
	switch {
	case nodes > 1 && len(it.values) >= nodes:
		it.comment = "" // the nodes name one another
	case own.IsValid():
		r.add(it.Place, "peers", quote(own.String()))
		r.sortPeers()
		t.notes.todo(it.Place, "unicast_peer",
			"peers must contain the address of each node: %s was added, which this machine has on %s. "+
				"Correct it if the file is from a different machine", own, r.ifname)
	default:
		t.notes.todo(it.Place, "unicast_peer",
			"peers must contain the address of each node: "+
				"add this node's if it is missing, because the file has no unicast_src_ip")
	}
}

// addressHere returns the address from which keepalived would send to the peers if it ran on this machine. That is the
// first address that shares a network with a peer.
func (t *translator) addressHere(r *router, peers *item) netip.Addr {
	if t.Here == nil {
		return netip.Addr{}
	}
	addresses := slicesx.Map(peers.values, peerAddress)
	own, _ := slicesx.Find(t.Here(r.ifname), func(p netip.Prefix) bool {
		value := quote(p.Addr().String())
		listed := slices.Contains(peers.values, value)
		return !listed && slices.ContainsFunc(addresses, p.Contains)
	})
	return own.Addr()
}

// sortPeers sorts the peers by address, so that the order of the files does not matter.
func (r *router) sortPeers() {
	slices.SortFunc(r.list("peers"), func(a, b string) int {
		return peerAddress(a).Compare(peerAddress(b))
	})
}

// peerAddress reads a value of the key peers.
func peerAddress(value string) netip.Addr {
	a, _ := netip.ParseAddr(strings.Trim(value, `"`))
	return a
}

// blocks arranges the tables and their keys in the usual order.
func (t *translator) blocks() (all []*block) {
	for _, r := range t.routers {
		r.addTrack(r.track)
		all = append(all, r.block)
	}
	for _, g := range t.groups {
		g.addTrack(g.track)
		all = append(all, g.block)
	}
	for _, svc := range t.services {
		all = append(all, svc.block)
	}
	all = append(all, t.sync, t.timeouts)
	all = slices.DeleteFunc(all, func(b *block) bool { return b == nil })
	for _, b := range all {
		b.sort(keyOrder[b.head])
		for _, table := range b.tables {
			if table.isNotifyTable() {
				table.sort(hookOrder)
			}
		}
	}
	return all
}

// The usual order of keys.
var (
	keyOrder = map[string][]string{
		"[[vrrp]]": strings.Fields(`name interface router_id version checksum authentication hmac priority interval
			preempt preempt_delay peers min_ttl vmac without_carrier obey_firewall addresses also routes rules track
			keep_if_all_down`),
		"[[service]]": strings.Fields(`name listen fwmark protocol scheduler forward scheduler_flags persistence
			persistence_mask persistence_prefix persistence_engine one_packet quorum hysteresis sorry drain
			on_failure load`),
	}
	hookOrder = strings.Fields("master backup fault stop any quorum_lost quorum_regained real_down real_up user timeout")
)
