// Package desired computes the desired state of a host from the configuration, the roles of its
// virtual routers, the health of the real servers, the overrides of operators, and the time.
//
// It has no side effects, and reads no clock, file or kernel. docs/decisions/linger.md explains the rules for drains.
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
	"github.com/haldir-lb/haldir/internal/forwarding"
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
	Config  *config.Config
	Roles   map[string]Role                // by the name of the virtual router or the [[anycast]] block
	Health  map[string]healthcheck.Verdict // by target
	UpSince map[string]time.Time           // by target: when this director saw it come up
	// Pools holds the previous pools. The quorum of a pool depends on its previous value.
	Pools map[ipvsctl.ServiceKey]Pool
	// Completed holds when clients last connected to each service. They may succeed although no real server answers
	// this node at the virtual address.
	Completed map[ipvsctl.ServiceKey]time.Time
	Overrides Overrides
	Removed   []RemovedDest
	Failed    FailedDests // of the previous state
	Lingering map[ipvsctl.ServiceKey]KeptService
	Anycast   []AnycastAddress
	Firewall  Firewall
	Now       time.Time
	// Directors lists the addresses of the other directors. They may be real servers as well.
	Directors []netip.Addr
	// Probes and Routers are derived from Config if they are nil.
	Probes  *Probes
	Routers []config.VRRP
}

// State is the desired state of a host.
type State struct {
	// Links lists the interfaces that carry the MAC addresses of virtual routers.
	Links     []netif.VirtualLink
	Addresses []netif.Address
	// Attributes maps addresses to their attributes. It omits addresses without any.
	Attributes map[netif.Address]netif.Attributes
	// Senders lists the interfaces on which the node's own address has to come before the VIPs.
	Senders []string
	Routing netif.Routing
	Table   ipvsctl.Table
	// Marks lists the rules that mark the packets of firewall-mark services.
	Marks []fwmark.Rule
	// SNAT lists the rules that replace the source of connections.
	SNAT    []snat.Rule
	NoTrack NoTrack
	// Untouched marks those of our services that stay as they are in the kernel, because the role of
	// their router is not decided yet, or their removed anycast address lingers.
	Untouched map[ipvsctl.ServiceKey]bool
	Announce  map[arp.Target]arp.Schedule
	// Epochs maps each announced address to the start of its mastership. A new mastership
	// starts the announcements over.
	Epochs map[arp.Target]time.Time
	// Pools holds the pools of all services, whatever the roles are.
	Pools map[ipvsctl.ServiceKey]Pool
	// Failed lists the drains of failed servers in these pools. So a backup knows how much time is left.
	Failed FailedDests
	// Next is when the state has to be computed again even if no input changes. Zero means never.
	Next time.Time
}

// Compute computes the desired state.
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
		Table:      make(ipvsctl.Table, 0, len(in.Config.Services)),
	}

	elsewhere := make(map[string]bool) // the routers that only other nodes run
	handovers := make(map[string]bool) // the routers whose IPVS entries two directors may have at the moment
	for _, v := range in.Routers {
		role := in.Roles[v.Name]
		elsewhere[v.Name] = !v.RunsHere()
		end := handoverEnd(v, role, in.Now)
		handingOver := !end.IsZero()
		if handingOver && len(in.Directors) > 0 {
			handovers[v.Name] = true
			d.Next = timex.Earlier(d.Next, end)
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
		d.Failed = append(d.Failed, failedDests(&s, listen, pool)...)
		d.Next = timex.Earlier(d.Next, pool.Next)

		runsHere := !elsewhere[router]
		shutDown := role.Reason == vrrp.ReasonShutdown
		preloaded := s.LoadAlways && runsHere && !shutDown
		switch {
		case in.serves(router, key) || preloaded:
			loaded := service(&s, listen, pool)
			if handovers[router] || s.LoadAlways {
				pauseDirectors(loaded.Dests, in.Directors)
			}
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
	d.NoTrack = in.noTrack()
	if !in.stopped() {
		d.Table = append(d.Table, in.Probes.Paths...)
		d.SNAT = SNATRules(in.Config)
	}
	for _, s := range d.Table {
		delete(d.Untouched, s.Key)
	}
	d.Table = d.Table.Canonical()
	return d
}

// addHeld adds the addresses, routes and rules of a router that holds them. A master also announces the addresses.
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

// schedule returns when to announce an address. The previous master keeps the address until it hears
// the first quick repetition, and may answer ARP requests until then. The quick repetitions correct the neighbours that
// got such an answer. A moving MAC address needs one more repetition, because the last packets of the previous master
// may have misled switches.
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

// ServiceKey returns the key of a service at one of its listeners.
func ServiceKey(s config.Service, listen netip.AddrPort) ipvsctl.ServiceKey {
	if s.FWMark != 0 {
		return ipvsctl.ServiceKey{FWMark: s.FWMark, Family: ipvsctl.FamilyOf(listen.Addr())}
	}
	return ipvsctl.ServiceKey{Protocol: ProtocolOf(&s), Address: listen.Addr(), Port: listen.Port()}
}

// service returns the IPVS service of a listener, with the servers of its pool as destinations.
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

// DestKey returns the key of a real server at a listener. A real server without its own port uses the listener's port.
func DestKey(real config.Real, listen netip.AddrPort) ipvsctl.DestKey {
	if real.Redirects {
		return ipvsctl.DestKey{Address: real.Address, Port: listen.Port()}
	}
	return ipvsctl.DestKey{Address: real.Address, Port: cmp.Or(real.Port, listen.Port())}
}

// members returns the real servers of a service with their health. It overwrites the buffer, which may be nil.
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
		if len(in.Failed) > 0 {
			out[i].cutAt = in.Failed.cutAt(ServiceKey(*s, listen), DestKey(s.Real[i], listen))
		}
		if id := in.Probes.ReachOf(s, i, listen); id != "" {
			out[i].reach = Answers(in.Health[id])
		}
		for _, t := range targets {
			out[i].upSince = timex.Later(out[i].upSince, in.UpSince[t.ID])
		}
	}
	markFailuresAtVIP(out)
	return out
}

// ProtocolOf returns the protocol of a service. The configuration has validated its name.
func ProtocolOf(s *config.Service) ipvsctl.Protocol {
	protocol, _ := ipvsctl.ParseProtocol(s.Protocol)
	return protocol
}

// forwardBy returns the method by which IPVS forwards packets to a real server.
func forwardBy(s *config.Service, real *config.Real) ipvsctl.Forward {
	if real.Local() {
		return ipvsctl.Local
	}
	return forwarding.IPVS(s.Forward)
}

// dummyAddress is the IPv4 dummy address (RFC 7600, section 4.8). It appears in the adverts of a
// virtual router without addresses, because an advert must have at least one (RFC 9568, section 5.2.5).
var dummyAddress = netip.AddrFrom4([4]byte{192, 0, 0, 8})

// Routers returns the virtual routers of this node: those whose priorities list it.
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

// backupPriority returns the highest priority that another node can reach. It is zero if the file does not name the
// nodes, because each may then have a file of its own.
func backupPriority(cfg *config.Config, v config.VRRP) (highest uint8) {
	for node, base := range v.Priorities.ByNode {
		if node != cfg.Node {
			highest = max(highest, cfg.PriorityRange(v, base).High)
		}
	}
	return highest
}

// ServiceKeys returns the keys of a service at all of its listeners.
func ServiceKeys(s config.Service) []ipvsctl.ServiceKey {
	return slicesx.Map(s.Listen, func(listen netip.AddrPort) ipvsctl.ServiceKey {
		return ServiceKey(s, listen)
	})
}
