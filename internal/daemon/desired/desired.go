package desired

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// Inputs is everything that the desired state depends on.
type Inputs struct {
	Config *config.Config
	// Roles holds this node's role in each virtual router and [[anycast]] block, by name.
	Roles map[string]Role
	// Health holds the current result of each health check, by target ID.
	Health map[string]healthcheck.Verdict
	// UpSince is when each health check was seen to come up, by target ID. Slow starts count from then.
	UpSince map[string]time.Time
	// Pools is State.Pools from the previous computation. It's needed because a pool's quorum has hysteresis.
	Pools map[ipvsctl.ServiceKey]Pool
	// Completed is when a client last completed a connection to each service. Clients may be getting through even
	// though no real server answers this node's own test packets to the VIP.
	Completed map[ipvsctl.ServiceKey]time.Time
	// Overrides lists the operators' drains, disables and weights that are in effect.
	Overrides Overrides
	// Removed lists the real servers that have left their service but are still draining.
	Removed []RemovedDest
	// Failed is State.Failed from the previous computation, so that failed servers keep their drain deadlines.
	Failed FailedDests
	// Newcomers is State.Newcomers from the previous computation, plus those that a reload has added since.
	Newcomers Newcomers
	// Lingering holds the services that stay in the kernel after their VIP has moved, so that connections can finish.
	Lingering map[ipvsctl.ServiceKey]KeptService
	// Anycast lists the anycast VIPs for which this node accepts packets.
	Anycast  []AnycastAddress
	Firewall Firewall
	Now      time.Time
	// Directors lists the other nodes' addresses, so that real servers that are also nodes can be recognized.
	Directors []netip.Addr
	// NodeServers says more about those real servers, by the name of each router whose VIPs this node holds.
	NodeServers map[string]NodeServers
	// Probes and Routers are NewProbes(Config) and Config.Routers(). Compute derives them itself if they're nil.
	Probes  *Probes
	Routers []config.VRRP
}

// State is what this host's kernel should look like: its VIPs, routes, IPVS table and nftables rules, and which VIPs it
// announces.
type State struct {
	// Links lists the interfaces that carry the MAC addresses of virtual routers.
	Links []netif.VirtualLink
	// Addresses lists the VIPs that the host should hold.
	Addresses []netif.Address
	// Attributes holds each VIP's label, scope and similar options. It omits VIPs without any.
	Attributes map[netif.Address]netif.Attributes
	// Senders lists the interfaces on which the node's own address has to come before the VIPs.
	Senders []string
	// Routing holds the routes and routing rules that go with the VIPs.
	Routing netif.Routing
	// Table is the IPVS table, in canonical form.
	Table ipvsctl.Table
	// Marks lists the rules that mark the packets of firewall-mark services.
	Marks []fwmark.Rule
	// SNAT lists the source NAT rules for connections that IPVS forwards.
	SNAT    []snat.Rule
	NoTrack NoTrack
	// Untouched holds the IPVS services that must be left as they are in the kernel, either because their router's role
	// isn't decided yet, or because they belong to a removed anycast VIP that's lingering.
	Untouched map[ipvsctl.ServiceKey]bool
	// Unloaded holds the names of the routers that have neither VIPs nor IPVS services in this state, apart from
	// services with LoadAlways. It's nil unless this node is also a real server.
	Unloaded map[string]bool
	// Announce holds the VIPs to announce with gratuitous ARP or neighbor advertisements, and when to do so.
	Announce map[arp.Target]arp.Schedule
	// Epochs holds the Role.Epoch of each announced VIP. When it changes, as in a takeover, the announcements start
	// over.
	Epochs map[arp.Target]time.Time
	// Pools holds the pools of all services, even those for which this node is only a backup.
	Pools map[ipvsctl.ServiceKey]Pool
	// Failed lists the failed real servers in Pools with their drain deadlines. A backup tracks them too, so that a
	// takeover doesn't restart the drain.
	Failed FailedDests
	// Newcomers holds those of Inputs.Newcomers that are still outside their pools. Retest lists their tests at the VIP
	// that should be repeated soon, because the last one ran before the server was up.
	Newcomers Newcomers
	Retest    []string
	// Next is when the state has to be computed again even if no input changes. Zero means never.
	Next time.Time
}

// Compute returns the state that the host should be in, given the inputs. It doesn't update Inputs.Removed, so the
// director uses Inputs.ComputeNext instead.
func Compute(in Inputs) State {
	if in.Probes == nil {
		in.Probes = NewProbes(in.Config)
	}
	if in.Routers == nil {
		in.Routers = in.Config.Routers()
	}
	d := State{
		Attributes: make(map[netif.Address]netif.Attributes),
		Senders:    senders(in.Config),
		Untouched:  make(map[ipvsctl.ServiceKey]bool),
		Announce:   make(map[arp.Target]arp.Schedule),
		Epochs:     make(map[arp.Target]time.Time),
		Pools:      make(map[ipvsctl.ServiceKey]Pool, len(in.Config.Services)),
		Newcomers:  make(Newcomers),
		Table:      make(ipvsctl.Table, 0, len(in.Config.Services)),
	}

	routers := in.routersByName()
	for _, v := range in.Routers {
		role := in.Roles[v.Name]
		if len(in.Directors) > 0 {
			d.Next = timex.Earlier(d.Next, handoverEnd(v, role, in.Now))
		}
		if by := in.NodeServers[v.Name].PreemptedBy; by.After(in.Now) {
			d.Next = timex.Earlier(d.Next, by)
		}
		d.addLink(v, role)
		if role.Holds() {
			d.addHeld(v, role)
		}
	}

	var servers []member // reused for each pool
	for listen, s := range config.Listeners(in.Config.Services) {
		s := s.At(listen)
		router := s.Router(listen)
		key := ServiceKey(s, listen)
		role := in.Roles[router]
		servers = members(servers, &s, listen, &in)
		pool := decidePool(policyOf(&s), servers, in.Pools[key].Quorum, in.Now)
		if pool.Unreached {
			unreachedSince := in.unreachedSince(&s, listen)
			clientsGetThrough := in.Completed[key].After(unreachedSince)
			if clientsGetThrough {
				pool.State = api.PoolOK
			}
		}
		d.Pools[key] = pool
		if len(in.Newcomers) > 0 {
			d.keepNewcomers(&in, &s, listen, servers)
		}
		d.Failed = append(d.Failed, failedDests(&s, listen, pool)...)
		d.Next = timex.Earlier(d.Next, pool.Next)

		runsHere := routers[router] == nil || routers[router].RunsHere()
		shutDown := role.Reason == vrrp.ReasonShutdown
		preloaded := s.LoadAlways && runsHere && !shutDown
		switch {
		case in.serves(router, key) || preloaded:
			loaded := service(&s, listen, pool)
			in.avoidLoops(loaded.Dests, &s, listen, routers[router])
			d.Table = append(d.Table, loaded)
			d.Marks = append(d.Marks, marks(s, listen)...)
		case runsHere && !role.Decided:
			d.Untouched[key] = true
			d.Marks = append(d.Marks, marks(s, listen)...)
		}
	}

	slices.SortFunc(d.Failed, FailedDest.compare)
	d.Routing.Yielding = capturingRoutes(in.Config)
	d.addAnycast(&in)
	d.Table = in.addRemoved(d.Table)
	for i := range d.Table {
		skipDrained(&d.Table[i])
		fitWeights(&d.Table[i])
	}
	d.Unloaded = in.unloaded(d.Table)
	d.NoTrack = in.noTrack()
	if !in.stopped() {
		d.keepOwnConnections(&in)
		d.Table = append(d.Table, in.Probes.Paths...)
		d.SNAT = SNATRules(in.Config)
	}
	for _, s := range d.Table {
		delete(d.Untouched, s.Key)
	}
	d.Table = d.Table.Canonical()
	return d
}

// addHeld adds the VIPs, routes and rules of a router whose VIPs this node holds. If the node is master, it also
// schedules their announcements.
func (d *State) addHeld(v config.VRRP, role Role) {
	for _, address := range HeldAddresses(v) {
		d.Addresses = append(d.Addresses, address)
		if role.State == vrrp.Master {
			target := arp.Target{Interface: address.Interface, Address: address.Prefix.Addr()}
			link, hasLink := VirtualLink(v)
			movingMAC := hasLink && address.Interface == link.Name
			d.Announce[target] = schedule(v.GARP, movingMAC)
			d.Epochs[target] = role.Epoch
		}
	}
	maps.Copy(d.Attributes, attributes(v))
	moving := Routing(v)
	d.Routing.Routes = append(d.Routing.Routes, moving.Routes...)
	d.Routing.Rules = append(d.Routing.Rules, moving.Rules...)
}

// schedule returns when to announce a VIP. The previous master keeps the VIP until it hears the first quick repeat, and
// may answer ARP requests until then, so the quick repeats correct any neighbors that got such an answer. If the MAC
// address moves too, one more repeat is needed, because the previous master's last packets may have misled the
// switches.
func schedule(g config.GARP, movingMAC bool) arp.Schedule {
	s := arp.Schedule{
		Burst:     g.Burst,
		Quick:     2,
		Spacing:   g.Spacing,
		Again:     g.Again,
		Refresh:   g.Refresh,
		MovingMAC: movingMAC,
	}
	if movingMAC {
		s.Quick = 3
	}
	return s
}

// ServiceKey returns the key that identifies a service in the IPVS table, for one of the addresses and ports that it
// listens on.
func ServiceKey(s config.Service, listen netip.AddrPort) ipvsctl.ServiceKey {
	if s.FWMark != 0 {
		return ipvsctl.ServiceKey{FWMark: s.FWMark, Family: ipvsctl.FamilyOf(listen.Addr())}
	}
	return ipvsctl.ServiceKey{Protocol: ProtocolOf(&s), Address: listen.Addr(), Port: listen.Port()}
}

// service builds the IPVS service for one of s's listen addresses, with the pool's real servers as its destinations.
func service(s *config.Service, listen netip.AddrPort, pool Pool) ipvsctl.Service {
	out := ipvsctl.Service{
		Key:               ServiceKey(*s, listen),
		Scheduler:         s.Scheduler,
		Flags:             s.SchedulerBits(),
		Persistence:       s.Persistence,
		PersistencePrefix: persistencePrefix(s, listen),
		Engine:            s.Attributes.PersistenceEngine,
		OnePacket:         s.Attributes.OnePacket,
	}
	out.Dests = make([]ipvsctl.Dest, 0, len(pool.Entries))
	add := func(real *config.Real, weight uint32) {
		out.Dests = append(out.Dests, ipvsctl.Dest{
			Key:     DestKey(*real, listen),
			Forward: forwardBy(s, real),
			Weight:  weight,
			Upper:   real.Upper,
			Lower:   real.Lower,
			Tunnel:  Tunnel(s, real),
		})
	}
	for i := range s.Real {
		if entry := pool.Entries[i]; entry.In {
			add(&s.Real[i], entry.Weight)
		}
	}
	if pool.Sorry {
		add(s.Pool.Sorry, s.Pool.Sorry.Weight)
	}
	return out
}

// DestKey returns the key that identifies a real server within the IPVS service at listen. It uses the listener's port
// if the server has none of its own, or redirects the port itself.
func DestKey(real config.Real, listen netip.AddrPort) ipvsctl.DestKey {
	if real.Redirects {
		return ipvsctl.DestKey{Address: real.Address, Port: listen.Port()}
	}
	return ipvsctl.DestKey{Address: real.Address, Port: cmp.Or(real.Port, listen.Port())}
}

// members returns the input for decidePool: each of a service's real servers at one listener, with its health and
// overrides, in the order of s.Real. It reuses and overwrites buffer, which may be nil.
func members(buffer []member, s *config.Service, listen netip.AddrPort, in *Inputs) []member {
	buffer = slices.Grow(buffer[:0], len(s.Real))
	out := buffer[:len(s.Real)]
	checked := s.Checked()
	for i := range s.Real {
		out[i] = member{weight: s.Real[i].Weight, health: healthcheck.Up}
		if len(in.Overrides) > 0 {
			overrides := in.Overrides.Of(s.Name, s.Real[i])
			out[i].apply(overrides)
		}
		if !checked {
			continue
		}
		targets := in.Probes.TargetsAt(s, i, listen)
		if len(targets) == 0 {
			continue
		}
		verdict := JudgeReal(s, targets, in.Health)
		out[i].health = cmp.Or(verdict.Status, healthcheck.Unknown)
		out[i].share = verdict.Share
		out[i].silent = verdict.Silent
		out[i].refuses = verdict.Reason == healthcheck.ReasonRefused && s.ChecksOnlyClientPorts(s.Real[i])
		out[i].since = verdict.Since
		if len(in.Failed) > 0 {
			out[i].cutAt, out[i].keptOut = in.Failed.cutAt(ServiceKey(*s, listen), DestKey(s.Real[i], listen))
		}
		for _, t := range targets {
			out[i].upSince = timex.Later(out[i].upSince, in.UpSince[t.ID])
		}
		if id := in.Probes.ReachOf(s, i, listen); id != "" {
			out[i].reach = Answers(in.Health[id])
			out[i].untested = in.Newcomers[id] && awaitsVIPTest(in.Health[id], out[i].upSince)
		}
	}
	if len(in.Newcomers) > 0 {
		holdBackNewcomers(out)
	}
	markFailuresAtVIP(out)
	return out
}

// ProtocolOf returns a service's protocol as an IPVS value. It can't fail, because loading the config validated the
// name.
func ProtocolOf(s *config.Service) ipvsctl.Protocol {
	protocol, _ := ipvsctl.ParseProtocol(s.Protocol)
	return protocol
}

// forwardBy returns the method by which IPVS forwards packets to a real server.
func forwardBy(s *config.Service, real *config.Real) ipvsctl.Forward {
	if real.Local() {
		return ipvsctl.Local
	}
	return s.Forward.IPVS()
}

// dummyAddress is the IPv4 dummy address (RFC 7600, section 4.8). A virtual router without VIPs advertises it, because
// an advert must contain at least one address (RFC 9568, section 5.2.5).
var dummyAddress = netip.AddrFrom4([4]byte{192, 0, 0, 8})

// Routers returns the speaker's config for each virtual router in which this node has a priority. Priority and
// preemption are those of a healthy node, before trackers and later policy decisions change them.
func Routers(cfg *config.Config) []vrrp.RouterConfig {
	all := cfg.Routers()
	routers := make([]vrrp.RouterConfig, 0, len(all))
	for _, v := range all {
		if !v.RunsHere() {
			continue
		}
		r := vrrp.RouterConfig{
			Name:           v.Name,
			Interface:      v.Interface,
			VRID:           v.RouterID,
			Version:        v.Version,
			Checksum:       vrrp.Checksum(v.Checksum),
			Authentication: string(v.Authentication),
			Interval:       v.Interval,
			BackupPriority: backupPriority(cfg, v),
			Peers:          v.Peers,
			MinTTL:         v.MinTTL,
			Group:          v.Group,
			WithoutCarrier: v.WithoutCarrier,
			ObeyFirewall:   v.ObeyFirewall,
		}
		healthy := policy.Healthy(policy.SettingsOf(cfg, &v))
		policy.Decide(healthy).Params.Apply(&r)
		r.Owner = r.Priority == vrrp.OwnerPriority
		if v.HMAC != "" {
			r.HMAC = &vrrp.HMAC{Mode: vrrp.HMACMode(v.HMAC)} // the director adds the keys
		}
		r.Addresses = slicesx.Map(v.Addresses, netip.Prefix.Addr)
		if len(v.Addresses) == 0 {
			r.Addresses = []netip.Addr{dummyAddress}
		}
		if link, ok := VirtualLink(v); ok {
			r.Via = link.Name
		}
		routers = append(routers, r)
	}
	return routers
}

// backupPriority returns the highest priority that any other node can reach, including tracker weights. It's zero if
// the config doesn't name the nodes, because each may then have a different config.
func backupPriority(cfg *config.Config, v config.VRRP) (highest uint8) {
	for node, base := range v.Priorities.ByNode {
		if node != cfg.Node {
			highest = max(highest, cfg.PriorityRange(v, base).High)
		}
	}
	return highest
}

// ServiceKeys returns the IPVS keys of a service, one for each address and port that it listens on.
func ServiceKeys(s config.Service) []ipvsctl.ServiceKey {
	return slicesx.Map(s.Listen, func(listen netip.AddrPort) ipvsctl.ServiceKey {
		return ServiceKey(s, listen)
	})
}
