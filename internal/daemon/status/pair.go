package status

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/evidence"
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/internal/daemon/verdict"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// SteadyIntervals is how many advertisement intervals a state has to last before it is reported. An election takes a
// few intervals, so it is normal for a state to last less than that.
const SteadyIntervals = 5

// reportDelay is how outdated the role in a message from another director may be.
const reportDelay = peer.Every + peer.Every/2

// Pair holds everything that the verdict on the directors depends on.
type Pair struct {
	Now, Since   time.Time
	Config       *config.Config
	Roles        map[string]desired.Role
	Priorities   map[string]track.EffectivePriority
	Maintenance  *api.Maintenance
	Peers        []peer.Peer
	Masters      []netip.Addr // senders of adverts
	Pools        map[ipvsctl.ServiceKey]desired.Pool
	OtherMasters map[string]OtherMaster
	// heard maps each router to the sender of its recent adverts. It is nil for the periodic verdict, which does not
	// query the speaker.
	heard map[string]netip.Addr
	// advertised maps each router to the addresses in these adverts, if they differ from the addresses that the router
	// has on this node.
	advertised map[string][]netip.Addr
	// nodes are the directors that the configuration names. If it names none, the flag unnamed is set, and the list
	// contains this node and the directors that were heard. The method Facts computes both fields once, not for each of
	// a thousand routers.
	nodes   []string
	unnamed bool
	// reported caches what the other directors report, by node and router.
	reported map[string]map[string]peer.Router
	// Lacks returns one of a router's addresses that is missing on this node, or the zero address if none is missing.
	Lacks func(router config.VRRP) netip.Addr
	// Firewall is what the firewall of this node drops.
	Firewall vrrp.Blocked
	// Moves maps block names to the state of the addresses that a cloud moves.
	Moves map[string]Moved
	// Interfaces lists the interfaces of this host. It is set only if a router's interface is missing.
	Interfaces []string
	// Lacking maps block names to what this node lacks to serve the block's routers.
	Lacking map[string]track.Lack
	// Clients maps block names to what this node knows about their clients, while it is master.
	Clients map[string]evidence.Finding
	// Offers has the states of the [[anycast]] blocks by their names.
	Offers map[string]node.Offer
}

// Believing returns the pair without the messages of directors that are not Trusted.
func (v Pair) Believing() Pair {
	v.Peers = Trusted(v.Config, v.Masters, v.Peers)
	return v
}

// Facts combines the state of this node with the reports of the other nodes.
func (v *Pair) Facts() verdict.Facts {
	believing := v.Believing()
	v = &believing
	if v.nodes = v.Config.Nodes(); len(v.nodes) == 0 {
		v.nodes, v.unnamed = []string{v.Config.Node}, true
		for _, p := range v.Peers {
			v.nodes = append(v.nodes, p.Node)
		}
		slices.Sort(v.nodes)
		v.nodes = slices.Compact(v.nodes)
	}
	f := verdict.Facts{Now: v.Now, Since: v.Since, Silence: peer.Silence}
	unserved := desired.Unserved(v.Config, v.Pools, v.Roles)
	for _, name := range v.nodes {
		n := verdict.Node{Name: name, Here: name == v.Config.Node}
		if n.Here {
			n.Unserved, n.DropsReceived, n.DropsSent = unserved, v.Firewall.In, v.Firewall.Out
			if m := v.Maintenance; m != nil {
				n.Maintenance, n.Reason = true, m.Reason
			}
		} else if p := v.peer(name); p != nil {
			n.Heard, n.OtherConfig, n.Unserved = p.Last, p.Config != v.Config.Digest(), p.Unserved
			n.Maintenance, n.Reason = p.Maintenance, p.Reason
			n.DropsReceived, n.DropsSent = p.DropsReceived, p.DropsSent
			for _, r := range v.peerRouters(p) {
				n.Stopped = n.Stopped || r.Why == desired.Stopped
			}
		}
		f.Nodes = append(f.Nodes, n)
	}
	f.Routers = slicesx.Map(v.Config.VRRP, v.routerFacts)
	return f
}

// alive returns the newest message of a node, or nil if the node is silent.
func (v *Pair) alive(name string) *peer.Peer {
	return v.newest(func(p *peer.Peer) bool { return p.Node == name && !p.Silent(v.Now) })
}

// peer returns the newest message of a node, or nil.
func (v *Pair) peer(name string) *peer.Peer {
	return v.newest(func(p *peer.Peer) bool { return p.Node == name })
}

// newest returns the newest message that matches, or nil.
func (v *Pair) newest(matches func(*peer.Peer) bool) *peer.Peer {
	var newest *peer.Peer
	for i := range v.Peers {
		if p := &v.Peers[i]; matches(p) && (newest == nil || p.Last.After(newest.Last)) {
			newest = p
		}
	}
	return newest
}

func (v *Pair) routerFacts(block config.VRRP) verdict.Router {
	out := verdict.Router{Name: block.Name, Address: block.Name, Unnamed: v.unnamed, On: make([]verdict.On, 0, len(v.nodes))}
	if moved := block.Moved(); len(moved) > 0 {
		out.Address = moved[0].String()
	} else if len(block.Addresses) > 0 {
		out.Address = block.Addresses[0].Addr().String()
	}
	name := config.RouterName(block.Name, block.Six())
	role := v.Roles[name]
	master, remoteMaster := v.masterHeard(block, role, v.heard[name]), false
	for _, node := range v.nodes {
		switch {
		case block.Priorities.For(node) == 0:
		case node == v.Config.Node:
			out.On = append(out.On, v.localState(block, name, role))
		default:
			on := v.remoteState(node, name, role, master)
			out.On, remoteMaster = append(out.On, on), remoteMaster || on.Master
		}
	}
	// During a handover this node counts as master only until the successor is master.
	if role.Holds() && role.State != vrrp.Master && remoteMaster {
		for i := range out.On {
			out.On[i].Master = out.On[i].Master && out.On[i].Node != v.Config.Node
		}
	}
	if second := v.OtherMasters[name]; role.State == vrrp.Master && !remoteMaster && v.isForeign(second) {
		out.Station, out.Server = second.With, AddressText(second.Server)
		if second.Address.IsValid() {
			out.Address = second.Address.String()
		}
	} else if second := v.unreportedMaster(block, name, role); second != "" && len(out.On) > 0 && !remoteMaster {
		if i := slices.IndexFunc(out.On, func(on verdict.On) bool { return on.Node == second }); i >= 0 {
			out.On[i].Master, out.On[i].Quiet = true, v.OtherMasters[name].Evidence == ByARP
		} else {
			out.On = append(out.On, verdict.On{Node: second, Master: true})
		}
		out.Isolated = v.OtherMasters[name].Evidence == ByBeacons
	}
	if master != "" && !slices.ContainsFunc(out.On, func(on verdict.On) bool { return on.Node == master }) {
		out.On = append(out.On, verdict.On{Node: master, Master: true}) // not a configured director
	}
	v.compareAddresses(block, out.On)
	v.addClients(&out, block)
	leader := slices.ContainsFunc(v.Config.Trackers(block), func(t config.Tracker) bool { return t.Leader })
	for i := range out.On {
		out.On[i].Leader = leader
	}
	return out
}

// unreportedMaster returns the name or address of a second master that sends no messages to this director.
// Its adverts or beacons are proof enough: messages from other senders cannot refute them. A station that answers
// ARP requests for the addresses of this master counts too, because it draws clients away.
func (v *Pair) unreportedMaster(block config.VRRP, name string, role desired.Role) string {
	r := v.OtherMasters[name]
	if role.State != vrrp.Master || r.Since.IsZero() {
		return ""
	}
	if r.Evidence == ByARP {
		if r.Director.IsValid() {
			return v.directorAt(block, r.Director.String())
		}
		if r.Server.IsValid() {
			return "real server " + r.Server.String()
		}
		return "the host " + r.With
	}
	if slices.ContainsFunc(v.Peers, func(p peer.Peer) bool { return p.From.String() == r.With && !p.Silent(v.Now) }) {
		return ""
	}
	return v.directorAt(block, r.With)
}

// isForeign reports whether a second master is a device other than a director, such as a printer with the same address.
// That is certain only if all other directors report their roles.
func (v *Pair) isForeign(second OtherMaster) bool {
	if second.Since.IsZero() || second.Evidence != ByARP || second.Director.IsValid() || v.Now.Sub(second.Since) <= reportDelay {
		return false
	}
	mac, _ := net.ParseMAC(second.With)
	if _, director := arp.VirtualRouter(mac); director {
		return false
	}
	named := v.Config.Nodes()
	if len(named) == 0 {
		return slices.ContainsFunc(v.Peers, func(p peer.Peer) bool { return !p.Silent(v.Now) })
	}
	return !slices.ContainsFunc(named, func(name string) bool { return name != v.Config.Node && v.alive(name) == nil })
}

// directorAt returns the name of the director with an address, or the address if the name is unknown. If a router has
// only one other node, and that node has sent no message, the address is assumed to belong to that node.
func (v *Pair) directorAt(block config.VRRP, address string) string {
	if p, found := slicesx.Find(v.Peers, func(p peer.Peer) bool { return p.From.String() == address }); found {
		return p.Node
	}
	if others := v.others(block); len(others) == 1 && v.peer(others[0]) == nil {
		return others[0]
	}
	return address
}

// others returns the other nodes that take part in the election of a block.
func (v *Pair) others(block config.VRRP) []string {
	return slicesx.Filter(v.nodes, func(n string) bool { return n != v.Config.Node && block.Priorities.For(n) != 0 })
}

// masterHeard returns the name of the master that this backup hears, and an empty string if there is none. The argument
// "from" is the sender of recent adverts, if any. If a backup has waited longer than its timer allows and has not taken
// over, it must be hearing a master, even if the speaker has not reported which one.
func (v *Pair) masterHeard(block config.VRRP, role desired.Role, from netip.Addr) string {
	if from.IsValid() && !role.Holds() {
		role.State, role.Master = vrrp.Backup, from // a router that is not eligible hears the master, too
	}
	steady := SteadyIntervals * max(block.Interval, role.Interval)
	if role.State != vrrp.Backup || !role.Master.IsValid() && v.Now.Sub(role.Since) < steady {
		return ""
	}
	if role.Master.IsValid() {
		from := func(p *peer.Peer) bool {
			return p.Node != v.Config.Node && p.From.Unmap().WithZone("") == role.Master.WithZone("")
		}
		if p := v.newest(from); p != nil {
			return p.Node // perhaps a node that only other configurations name
		}
	}
	others := v.others(block)
	if len(others) == 1 {
		return others[0]
	}
	for _, name := range others {
		if p := v.peer(name); p != nil && v.reportsMaster(p, block.Name) {
			return name
		}
	}
	if role.Master.IsValid() {
		return role.Master.String()
	}
	return "another node"
}

// reportsMaster reports whether another director claims to be master of a block's router.
func (v *Pair) reportsMaster(p *peer.Peer, block string) bool {
	routers, master := v.peerRouters(p), vrrp.Master.String()
	return routers[config.RouterName(block, false)].State == master || routers[config.RouterName(block, true)].State == master
}

// localState returns the state of a router on this node.
func (v *Pair) localState(block config.VRRP, name string, role desired.Role) verdict.On {
	on := verdict.On{Node: v.Config.Node, Master: role.Holds() && !role.Arriving && !role.AwaitsUnits(), Can: role.State == vrrp.Backup, Why: desired.Hindrance(v.Config, name, v.Roles, v.Priorities[name]), Deaf: role.State == vrrp.Init && role.Reason == vrrp.ReasonLinkDown}
	on.Passing = starting(role.State.String(), on.Why)
	if on.Deaf && len(v.Interfaces) > 0 && !slices.Contains(v.Interfaces, block.Interface) {
		on.Why, on.Interfaces = block.Interface+" does not exist", v.Interfaces
	}
	if lack := v.Lacking[block.Name]; lack.What != "" {
		on.Missing = lack.What
		if lack.Address.IsValid() {
			on.Lacks = lack.Address.String()
		}
		return on
	}
	if on.Master && v.Lacks != nil {
		if address := v.Lacks(block); address.IsValid() {
			on.Lacks, on.Why = address.String(), "is missing"
			return on
		}
	}
	on.Missing = v.Priorities[name].Unserved
	if move, any := v.Moves[block.Name]; any {
		on.Untaken = untaken(move.Message(v.Now), 0)
	}
	return on
}

// Hindrance returns why another node cannot take a router over, according to its messages. It is empty if
// the node can, or if that is unknown.
func (v *Pair) Hindrance(node string, router config.VRRP) string {
	if v.alive(node) == nil {
		return ""
	}
	on, here := v.remoteState(node, router.Name, v.Roles[router.Name], ""), v.Priorities[router.Name]
	// A router of last resort takes over, but this node would relieve it at once.
	if !on.Master && (!on.Can || on.Why != "" && !here.LastResort) {
		switch {
		case !on.Silent.IsZero():
			return "it is silent"
		case on.Passing != "":
			return "it " + on.Passing
		}
		return cmp.Or(on.Why, "it does not take part in the election")
	}
	if on.Missing != "" && v.Lacking[config.Block(router.Name)].What == "" && here.Unserved == "" {
		return on.Missing + " there"
	}
	if missing := firstMissing(router.VIPs(), v.configured(node)); missing.IsValid() {
		return missing.String() + " is not configured there"
	}
	return ""
}

// remoteState returns the state of a router on another node, from its messages and its adverts.
func (v *Pair) remoteState(node, name string, role desired.Role, master string) verdict.On {
	on := verdict.On{Node: node, Master: node == master}
	p := v.alive(node)
	if p == nil {
		return on
	}
	r, known := v.peerRouters(p)[name]
	if !known {
		on.Untold = p.Partial
		return on
	}
	on.Can, on.Why, on.Passing = r.State == vrrp.Backup.String(), r.Why, starting(r.State, r.Why)
	if r.Lacks != peer.Nothing {
		on.Missing = r.Lacks
	}
	if r.Without.IsValid() {
		on.Lacks = r.Without.String()
	}
	on.Untaken, on.Leaving = untaken(r.Move, v.Now.Sub(p.At)), r.State == vrrp.Leaving.String()
	switch {
	case r.State != vrrp.Master.String() && r.State != vrrp.Leaving.String():
		return on
	case role.State == vrrp.Master:
		// The peer may have sent this before it heard our adverts. Require separate evidence of a second master.
		second := v.OtherMasters[name]
		on.Master = !second.Since.IsZero() && p.Last.Sub(role.Since) > reportDelay
	default:
		on.Master = on.Master || master == ""
	}
	if !on.Master {
		on.Silent, on.Passing = v.silentSince(p, role), "last reported that it is "+r.State
	}
	return on
}

// silentSince returns the time at which a node fell silent. It is for a node whose last message claims the master role,
// although another node is master now. The time is zero if the silent node might still report its new state.
func (v *Pair) silentSince(p *peer.Peer, role desired.Role) time.Time {
	since := p.Last
	if role.State == vrrp.Master && role.Reason == vrrp.ReasonMasterDown && !since.After(role.MasterSince) {
		return desired.Later(since, role.MasterSince.Add(-3*role.Interval)) // the last advert came no later
	}
	if v.Now.Sub(since) <= reportDelay {
		return time.Time{}
	}
	return since
}

// starting returns the value of verdict.On.Passing for a router that only waits for the first results of its trackers.
// For any other router it returns an empty string.
func starting(state, why string) string {
	if state != vrrp.Init.String() {
		return ""
	}
	if why == "" {
		return verdict.Starting
	}
	for reason := range strings.SplitSeq(why, ", ") {
		if !strings.HasSuffix(reason, " not checked yet") {
			return ""
		}
	}
	return verdict.Starting + " (" + why + ")"
}

// compareAddresses compares the nodes' addresses for a block. If a node's configuration lacks an address that another
// node has configured, compareAddresses records that address for the node that lacks it.
func (v *Pair) compareAddresses(block config.VRRP, nodes []verdict.On) {
	for i := range nodes {
		on := &nodes[i]
		if on.Missing != "" || on.Lacks != "" || !on.Master && !on.Can {
			continue
		}
		missing := firstMissing(block.VIPs(), v.configured(on.Node))
		if on.Node == v.Config.Node && !on.Master {
			for _, other := range nodes {
				if !other.Master {
					continue
				}
				missing = netip.Addr{}
				if theirs := v.configuredIn(block, other.Node); len(theirs) > 0 { // rare, and VIPs reads all blocks
					missing = firstMissing(theirs, v.Config.VIPs())
				}
			}
		}
		if missing.IsValid() {
			on.Lacks, on.Why = missing.String(), "is not configured"
		} else if moved := v.movedAway(block, on.Node); on.Master && moved.IsValid() {
			on.Lacks, on.Why = moved.String(), fmt.Sprintf("is not in virtual router %q", block.Name)
		}
	}
}

// movedAway returns one of a block's addresses that the block's master does not advertise for any router. That happens
// while an address moves between routers with different masters. The result is the zero address if there is no such
// address, if that is uncertain, or if this node is the master.
func (v *Pair) movedAway(block config.VRRP, master string) netip.Addr {
	p := v.alive(master)
	if p == nil || p.Partial {
		return netip.Addr{}
	}
	for _, a := range block.VIPs() {
		listed := v.advertised[config.RouterName(block.Name, a.Is6())]
		if len(listed) == 0 || slices.Contains(listed, a) {
			continue
		}
		elsewhere := false
		for name, r := range v.peerRouters(p) {
			heard := v.heard[name].IsValid()
			elsewhere = elsewhere || r.State == vrrp.Master.String() && (!heard || slices.Contains(v.advertised[name], a))
		}
		if !elsewhere {
			return a
		}
	}
	return netip.Addr{}
}

// configuredIn returns the addresses that a node has configured in the networks of a block.
func (v *Pair) configuredIn(block config.VRRP, node string) []netip.Addr {
	return slicesx.Filter(v.configured(node), func(a netip.Addr) bool {
		return slices.ContainsFunc(block.Addresses, func(p netip.Prefix) bool { return p.Contains(a) })
	})
}

// configured returns the virtual addresses in the configuration of another node, if that configuration differs from
// this node's. It returns none if the configuration is the same, or unknown.
func (v *Pair) configured(node string) []netip.Addr {
	if p := v.alive(node); p != nil && !p.Partial && p.Config != v.Config.Digest() {
		return p.Addresses
	}
	return nil
}

// firstMissing returns the first wanted address that is not among the known ones. If the list of known addresses is
// empty, it returns the zero address.
func firstMissing(wanted, known []netip.Addr) netip.Addr {
	missing, _ := slicesx.Find(wanted, func(a netip.Addr) bool { return len(known) > 0 && !slices.Contains(known, a) })
	return missing
}

// peerRouters returns the routers that another director reports, by name.
func (v *Pair) peerRouters(p *peer.Peer) map[string]peer.Router {
	if all, derived := v.reported[p.Node]; derived {
		return all
	}
	if v.reported == nil {
		v.reported = make(map[string]map[string]peer.Router)
	}
	var names []string
	if p.Config == v.Config.Digest() {
		names = v.Config.RouterNames()
	}
	v.reported[p.Node] = p.States(names)
	return v.reported[p.Node]
}

// pairStatus computes the verdict from what the kernel and the speaker report now, and adds the nodes to the routers.
func (v *View) pairStatus(routers ...api.RouterStatus) api.PairStatus {
	v.heard, v.advertised = make(map[string]netip.Addr), make(map[string][]netip.Addr)
	for _, r := range v.Speaker.Value.Routers {
		if h := r.Heard; h != nil && h.Priority > 0 && h.Age+v.Now.Sub(v.Speaker.Value.At) < 3*h.Interval {
			v.heard[r.Name], v.advertised[r.Name] = h.From, r.HeardAddresses
		}
	}
	if v.Addresses.Err == nil {
		present := make(map[netif.Address]bool, len(v.Addresses.Value))
		for _, p := range v.Addresses.Value {
			present[p.Address] = true
		}
		v.Lacks = func(block config.VRRP) netip.Addr {
			for _, r := range block.Routers() {
				for _, held := range desired.HeldAddresses(r) {
					if !present[held] {
						return held.Prefix.Addr()
					}
				}
			}
			return netip.Addr{}
		}
	}
	facts := v.Facts()
	facts.Keyed, facts.Unconfirmed = len(v.Partners) > 0, v.OtherWaits || !v.UndoneAt.IsZero()
	facts.CopyKey = v.CopyKey
	v.addNodes(routers, facts)
	judged := verdict.Judge(facts)
	return api.PairStatus{
		State: string(judged.State), Text: judged.Text, Lines: judged.Lines, Remedy: cmp.Or(v.openFirewall(judged.State), judged.Remedy),
		Evidence: v.evidence(judged, facts),
		Served:   judged.Served, By: append([]string{}, judged.By...), Nodes: slicesx.Map(facts.Nodes, func(n verdict.Node) string { return n.Name }),
	}
}

// FirewallMatters reports whether the status should explain how to open the firewall of this node. That is the case if
// the firewall drops adverts. It is also the case if a director has not been heard, because the firewall might drop its
// messages.
func (v *Pair) FirewallMatters() bool {
	return v.Firewall != (vrrp.Blocked{}) || slices.ContainsFunc(v.Config.Nodes(), func(name string) bool { return name != v.Config.Node && v.peer(name) == nil })
}

// openFirewall returns how to open the firewall of this node, if that might improve the verdict.
func (v *View) openFirewall(state verdict.State) string {
	command := v.OpenFirewall.Value
	switch {
	case v.OpenFirewall.Err != nil && v.Firewall != (vrrp.Blocked{}):
		return "unknown: " + v.OpenFirewall.Err.Error()
	case v.Firewall != (vrrp.Blocked{}) && command != "":
		return command
	case v.Firewall.In:
		return "no rule of nftables or iptables drops the adverts: see net.ipv4.conf.*.rp_filter"
	case state == verdict.Unknown && command != "":
		return "if the firewall of this node drops UDP port 9513: " + command
	}
	return ""
}

// OtherMaster is a second master of a virtual router of which this node is master.
type OtherMaster struct {
	Since, Seen    time.Time // Since is zero if there is no second master now
	With, Evidence string
	// Director is the IP address of the director whose MAC address is in the field With. It is zero if there is no such
	// director, or if With already holds the IP address.
	Director netip.Addr
	// Server is the address of the real server whose MAC address is in the field With, or zero.
	Server netip.Addr
	// Address is the virtual address for which the second master answered. It is zero if the second master sends
	// adverts.
	Address  netip.Addr
	Episodes uint64
}

func (r OtherMaster) status(now time.Time) *api.SplitBrain {
	if r.Since.IsZero() {
		return nil
	}
	return &api.SplitBrain{Since: r.Since, With: r.With, Evidence: r.Evidence, Seen: api.Since(r.Seen, now)}
}

// The kinds of evidence for a second master.
const (
	ByAdverts = "adverts" // it sends VRRP adverts
	ByARP     = "arp"     // it answers for a virtual address
	ByBeacons = "beacons" // only its beacons arrive, through the gateway
)
