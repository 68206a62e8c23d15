// Package pair is the model of the nodes that share virtual routers. It combines the state of this node with the
// messages and adverts of the others, and says for a node and a router what hinders it. It is a pure function of values
// that the director has gathered. Package verdict turns its answers into sentences.
package pair

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/evidence"
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// SteadyIntervals is how many advertisement intervals a state has to last before it is reported. An election takes a
// few intervals, so it is normal for a state to last less than that.
const SteadyIntervals = 5

// masterDownIntervals is for how many advertisement intervals a backup has heard no master when it takes over.
const masterDownIntervals = 3

// reportDelay is how outdated the role in a message from another director may be.
const reportDelay = peer.Every + peer.Every/2

// Pair holds what this director has observed and heard.
type Pair struct {
	Now, Since   time.Time // Since is when this node started to listen to the other nodes
	Config       *config.Config
	Roles        map[string]desired.Role
	Priorities   map[string]track.EffectivePriority
	Maintenance  *api.Maintenance
	Peers        []peer.Peer
	Masters      []netip.Addr // senders of adverts
	Pools        map[ipvsctl.ServiceKey]desired.Pool
	OtherMasters map[string]OtherMaster
	// Keyed, Unconfirmed and CopyKey are those of Facts.
	Keyed, Unconfirmed bool
	CopyKey            string
	// Heard maps each router to the sender of its recent adverts. The method Hear sets it, and the next two fields.
	Heard map[string]netip.Addr
	// Advertised maps each router to the addresses in these adverts, if they differ from the addresses that the router
	// has on this node.
	Advertised map[string][]netip.Addr
	// Incompatible maps each router to the sender whose adverts it drops.
	Incompatible map[string]*vrrp.Incompatible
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
	Lacking map[string]Lack
	// Clients maps block names to what this node knows about their clients, while it is master.
	Clients map[string]evidence.Finding
	// Ports maps block names to what the firewall of this node does with their clients.
	Ports map[string]doctor.Ports
	// Offers has the states of the [[anycast]] blocks by their names.
	Offers map[string]node.Offer
}

// Lack is what this node lacks to serve the routers of a block.
type Lack struct {
	hindrance.Hindrance
	// Address is the first virtual address that the node cannot hold for that reason, or zero.
	Address netip.Addr
}

// Believing returns a copy of the pair that has only the messages of Trusted directors.
func (p Pair) Believing() Pair {
	p.Peers = Trusted(p.Config, p.Masters, p.Peers)
	return p
}

// Facts combines the state of this node with the reports of the other nodes.
func (p *Pair) Facts() Facts {
	trusted := p.Believing()
	p = &trusted // work on a copy, so that the Pair of the caller stays unchanged
	p.nodes = p.Config.Nodes()
	if len(p.nodes) == 0 {
		p.nodes = []string{p.Config.Node}
		p.unnamed = true
		for _, sender := range p.Peers {
			p.nodes = append(p.nodes, sender.Node)
		}
		slices.Sort(p.nodes)
		p.nodes = slices.Compact(p.nodes)
	}

	f := Facts{Now: p.Now, Since: p.Since, Silence: peer.Silence}
	f.Keyed = p.Keyed
	f.Unconfirmed = p.Unconfirmed
	f.CopyKey = p.CopyKey
	unserved := desired.Unserved(p.Config, p.Pools, p.Roles)
	for _, name := range p.nodes {
		n := Node{Name: name, Here: name == p.Config.Node}
		if n.Here {
			n.Unserved = unserved
			n.DropsReceived = p.Firewall.In
			n.DropsSent = p.Firewall.Out
			n.Unchecked = desired.Unchecked(p.Config, p.Pools)
			if m := p.Maintenance; m != nil {
				n.Maintenance = true
				n.Reason = m.Reason
			}
		} else if sender := p.Latest(name); sender != nil {
			n.Heard = sender.Last
			n.OtherConfig = sender.Config != p.Config.Digest()
			n.Unserved = sender.Unserved
			n.Unchecked = sender.Unchecked
			n.Maintenance = sender.Maintenance
			n.Reason = sender.Reason
			n.DropsReceived = sender.DropsReceived
			n.DropsSent = sender.DropsSent
			for _, r := range p.RoutersOf(sender) {
				n.Stopped = n.Stopped || r.Bar.Is(hindrance.Stopped)
			}
		}
		f.Nodes = append(f.Nodes, n)
	}

	services := make(map[string][]string) // by block
	for i := range p.Config.Services {
		s := &p.Config.Services[i]
		services[s.VRRP] = append(services[s.VRRP], s.Name)
	}
	for _, block := range p.Config.VRRP {
		r := p.routerFacts(block)
		r.Services = services[block.Name]
		f.Routers = append(f.Routers, r)
	}
	return f
}

// alive returns the newest message of a node, or nil if the node is silent.
func (p *Pair) alive(name string) *peer.Peer {
	return p.newest(func(sender *peer.Peer) bool {
		return sender.Node == name && !sender.Silent(p.Now)
	})
}

// Latest returns the newest message of a node, or nil.
func (p *Pair) Latest(name string) *peer.Peer {
	return p.newest(func(sender *peer.Peer) bool { return sender.Node == name })
}

// newest returns the newest message that matches, or nil.
func (p *Pair) newest(matches func(*peer.Peer) bool) *peer.Peer {
	var newest *peer.Peer
	for i := range p.Peers {
		sender := &p.Peers[i]
		if !matches(sender) {
			continue
		}
		if newest == nil || sender.Last.After(newest.Last) {
			newest = sender
		}
	}
	return newest
}

// routerFacts returns the state of a block's virtual router on each node.
func (p *Pair) routerFacts(block config.VRRP) Router {
	out := Router{
		Name:    block.Name,
		Address: block.Name,
		Unnamed: p.unnamed,
		On:      make([]On, 0, len(p.nodes)),
	}
	if moved := block.Moved(); len(moved) > 0 {
		out.Address = moved[0].String()
	} else if len(block.Addresses) > 0 {
		out.Address = block.Addresses[0].Addr().String()
	}
	name := config.RouterName(block.Name, block.Six())
	ipv6Name := config.RouterName(block.Name, true)
	out.Incompatible = cmp.Or(p.Incompatible[name], p.Incompatible[ipv6Name])

	role := p.Roles[name]
	master, stranger := p.masterHeard(block, role, p.Heard[name])
	remoteMaster := false
	for _, node := range p.nodes {
		switch {
		case block.Priorities.For(node) == 0: // not in this election
		case node == p.Config.Node:
			out.On = append(out.On, p.localState(block, name, role))
		default:
			on := p.remoteState(node, name, role, master)
			out.On = append(out.On, on)
			remoteMaster = remoteMaster || on.Master
		}
	}
	// During a handover this node counts as master only until the successor is master.
	handingOver := role.Holds() && role.State != vrrp.Master
	if handingOver && remoteMaster {
		for i := range out.On {
			if out.On[i].Node == p.Config.Node {
				out.On[i].Master = false
			}
		}
	}
	if !remoteMaster {
		p.addSecondMaster(&out, block, name, role)
	}
	masterUnlisted := master != "" && out.indexOf(master) < 0
	if masterUnlisted {
		out.On = append(out.On, On{Node: master, Master: true, Stranger: stranger}) // not a configured director
	}

	p.compareAddresses(block, out.On)
	p.addClients(&out, block)
	out.Trackers = p.Config.Trackers(block)
	leader := slices.ContainsFunc(out.Trackers, func(t config.Tracker) bool { return t.Leader })
	for i := range out.On {
		out.On[i].Leader = leader
	}
	return out
}

// addSecondMaster adds a second master that no director reports, or a foreign device with a virtual address.
func (p *Pair) addSecondMaster(r *Router, block config.VRRP, name string, role desired.Role) {
	second := p.OtherMasters[name]
	if role.State == vrrp.Master && p.IsForeign(second) {
		r.Station = second.With
		if second.Server.IsValid() {
			r.Server = second.Server.String()
		}
		if second.Address.IsValid() {
			r.Address = second.Address.String()
		}
		return
	}

	node := p.unreportedMaster(block, name, role)
	if node == "" || len(r.On) == 0 {
		return
	}
	if i := r.indexOf(node); i >= 0 {
		r.On[i].Master = true
		r.On[i].Quiet = second.Evidence == ByARP
	} else {
		r.On = append(r.On, On{Node: node, Master: true})
	}
	r.Isolated = second.Evidence == ByBeacons
}

// others returns the other nodes that take part in the election of a block.
func (p *Pair) others(block config.VRRP) []string {
	return slicesx.Filter(p.nodes, func(n string) bool {
		return n != p.Config.Node && block.Priorities.For(n) != 0
	})
}

// masterHeard returns the name of the master that this backup hears, and an empty string if there is none. A stranger's
// name is its address. The argument "from" is the sender of recent adverts, if any. If a backup has waited longer than
// its timer allows and has not taken over, it must be hearing a master, even if the speaker has not reported which one.
func (p *Pair) masterHeard(block config.VRRP, role desired.Role, from netip.Addr) (name string, stranger bool) {
	if from.IsValid() && !role.Holds() {
		// A router that is not eligible hears the master, too.
		role.State = vrrp.Backup
		role.Master = from
	}
	steady := SteadyIntervals * max(block.Interval, role.Interval)
	electing := !role.Master.IsValid() && p.Now.Sub(role.Since) < steady
	if role.State != vrrp.Backup || electing {
		return "", false
	}
	if address := p.stranger(block, role); address.IsValid() {
		return address.String(), true
	}
	return p.nameOfMaster(block, role.Master), false
}

// nameOfMaster returns the best name for the other master of a block. The source of its adverts may be unknown.
func (p *Pair) nameOfMaster(block config.VRRP, source netip.Addr) string {
	if sender := p.senderAt(source); sender != nil {
		return sender.Node // perhaps a node that only other configurations name
	}
	others := p.others(block)
	if len(others) == 1 {
		return others[0]
	}
	for _, name := range others {
		if sender := p.Latest(name); sender != nil && p.reportsMaster(sender, block.Name) {
			return name
		}
	}
	if source.IsValid() {
		return source.String()
	}
	return "another node"
}

// senderAt returns the newest message of another node from an address, or nil.
func (p *Pair) senderAt(address netip.Addr) *peer.Peer {
	if !address.IsValid() {
		return nil
	}
	return p.newest(func(sender *peer.Peer) bool {
		source := sender.From.Unmap().WithZone("")
		return sender.Node != p.Config.Node && source == address.WithZone("")
	})
}

// reportsMaster reports whether another director claims to be master of a block's router.
func (p *Pair) reportsMaster(sender *peer.Peer, block string) bool {
	routers := p.RoutersOf(sender)
	master := vrrp.Master.String()
	ipv4 := routers[config.RouterName(block, false)]
	ipv6 := routers[config.RouterName(block, true)]
	return ipv4.State == master || ipv6.State == master
}

// localState returns the state of a router on this node.
func (p *Pair) localState(block config.VRRP, name string, role desired.Role) On {
	priority := p.Priorities[name]
	preparing := role.Arriving || role.AwaitsUnits()
	bar := desired.Bar(p.Config, name, p.Roles, priority)
	on := On{
		Node:     p.Config.Node,
		Master:   role.Holds() && !preparing,
		Can:      role.State == vrrp.Backup,
		Bar:      orStarting(bar, role.State.String()),
		Priority: priority.Priority,
		Servers:  priority.Servers,
		Open:     hindrance.NamesOf(p.Ports[block.Name].Open...),
		Closed:   hindrance.NamesOf(p.Ports[block.Name].Closed...),
		Deaf:     role.State == vrrp.Init && role.Reason == vrrp.ReasonLinkDown,
	}
	lacksInterface := len(p.Interfaces) > 0 && !slices.Contains(p.Interfaces, block.Interface)
	if on.Deaf && lacksInterface {
		absent := hindrance.Of(hindrance.Absent, block.Interface)
		on.Bar = absent.Described(block.Interface + " does not exist")
		on.Interfaces = p.Interfaces
	}
	if lack := p.Lacking[block.Name]; lack.Exists() {
		on.Lack = lack.Hindrance
		on.Without = lack.Address
		return on
	}
	if on.Master && p.Lacks != nil {
		if address := p.Lacks(block); address.IsValid() {
			on.Gap = gap(address, "is missing")
			return on
		}
	}
	on.Lack = priority.Servers
	if move, ok := p.Moves[block.Name]; ok {
		on.Untaken = untaken(move.Message(p.Now), 0 /* ago */)
	}
	return on
}

// remoteState returns the state of a router on another node, from its messages and its adverts. The argument role is
// that of this node, and master is the result of masterHeard.
func (p *Pair) remoteState(node, name string, role desired.Role, master string) On {
	on := On{Node: node, Master: node == master}
	sender := p.alive(node)
	if sender == nil {
		return on
	}
	r, known := p.RoutersOf(sender)[name]
	if !known {
		on.Untold = sender.Partial
		return on
	}
	on.Can = r.State == vrrp.Backup.String()
	on.Bar = orStarting(r.Bar, r.State)
	on.Priority = r.Priority
	on.Lack = r.Lack
	on.Without = r.Without
	on.Open = r.Open
	on.Closed = r.Closed
	on.Untaken = untaken(r.Move, p.Now.Sub(sender.At))
	on.Leaving = r.State == vrrp.Leaving.String()
	claimsRole := r.State == vrrp.Master.String() || on.Leaving
	switch {
	case !claimsRole:
		return on
	case role.State == vrrp.Master:
		// The peer may have sent this before it heard our adverts. Require separate evidence of a second master.
		second := p.OtherMasters[name]
		splitBrain := !second.Since.IsZero()
		sentAfterTakeover := sender.Last.Sub(role.Since) > reportDelay
		on.Master = splitBrain && sentAfterTakeover
	case master == "": // no advert contradicts the claim
		on.Master = true
	}
	if !on.Master {
		on.Silent = p.silentSince(sender, role)
		on.Bar = hindrance.Of(hindrance.Outdated).Described("last reported that it is " + r.State)
	}
	return on
}

// silentSince returns the time at which a node fell silent. It is for a node whose last message claims the master role,
// although another node is master now. The time is zero if the silent node might still report its new state.
func (p *Pair) silentSince(sender *peer.Peer, role desired.Role) time.Time {
	since := sender.Last
	tookOver := role.State == vrrp.Master && role.Reason == vrrp.ReasonMasterDown
	heardAfterwards := since.After(role.MasterSince)
	if tookOver && !heardAfterwards {
		waited := masterDownIntervals * role.Interval
		lastAdvert := role.MasterSince.Add(-waited) // at the latest
		return desired.Later(since, lastAdvert)
	}
	if p.Now.Sub(since) <= reportDelay {
		return time.Time{}
	}
	return since
}

// RoutersOf returns the routers that another director reports, by name.
func (p *Pair) RoutersOf(sender *peer.Peer) map[string]peer.Router {
	if all, cached := p.reported[sender.Node]; cached {
		return all
	}
	if p.reported == nil {
		p.reported = make(map[string]map[string]peer.Router)
	}
	var names []string
	if sender.Config == p.Config.Digest() {
		names = p.Config.RouterNames()
	}
	p.reported[sender.Node] = sender.States(names)
	return p.reported[sender.Node]
}

// orStarting returns the value of On.Bar. A router that is outside the election for no reason has just been created.
func orStarting(bar hindrance.Hindrance, state string) hindrance.Hindrance {
	if !bar.Exists() && state == vrrp.Init.String() {
		return hindrance.Of(hindrance.Starting)
	}
	return bar
}
