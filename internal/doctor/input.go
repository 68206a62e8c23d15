package doctor

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Input is everything that the doctor knows about a host. Any field may be nil.
type Input struct {
	Host *facts.Host
	// Config is the cluster's config, or nil if this host has none.
	Config *config.Config
	// Warnings holds the warnings from checking the config against this host, as "haldir check --director" does.
	Warnings config.Diagnostics
	// Status is the local daemon's status, or nil if the daemon isn't responding.
	Status *api.Status
	// Segment holds the results of the network probes and the firewall test, or nil if neither was run.
	Segment *facts.Segment
	// Reached holds the VIPs and TCP ports to which any node has seen a client connect. Only Inspect uses it.
	Reached map[netip.AddrPort]bool
	// Needed lists the ports that clients use, by block name. Only Inspect uses it.
	Needed map[string][]string
	// Before is Inspection.Ports of the last inspection. Only Inspect uses it.
	Before map[string]Ports
}

// examination is the state of one run of the doctor: the input, the roles that this host has according to the config,
// and the findings so far.
type examination struct {
	Input
	// routers lists the [[vrrp]] blocks that this host is a node of, and whose interface exists.
	routers []config.VRRP
	// absent lists the [[vrrp]] blocks that this host should be a node of, but whose interface doesn't exist.
	absent []config.VRRP
	// anycastBlocks lists the [[anycast]] blocks that apply to this host, converted by findAnycastBlocks.
	anycastBlocks []config.VRRP
	// serverRoles has an entry for each service and address at which this host is a real server.
	serverRoles []serverRole
	// served lists the services that this host balances, or would balance as master.
	served []config.Service
	// hidden holds the VIPs that this host needs as a DR or TUN real server, but must not answer ARP for. It maps each
	// VIP to the first service that needs it.
	hidden map[netip.Addr]config.Service
	// blockByVIP maps each VIP in routers and anycastBlocks to the first block that contains it.
	blockByVIP map[netip.Addr]*config.VRRP

	// onlyClientPorts limits the firewall test to client traffic, and to one real server for each VIP and port of a
	// service. It's set for the daemon's inspections.
	onlyClientPorts bool
	cachedPlan      *testPlan // caches plan(); nil until its first call
	cachedOutcomes  *outcomes // caches outcomes(); nil until its first call

	findings []Finding
	seen     map[any]bool // the topic and subject pairs that firstTime has been called with
}

// serverRole records that this host is a real server of a service, under one of its addresses.
type serverRole struct {
	service config.Service
	real    config.Real
	ifname  string // the interface that has the real server's address
}

// newExamination works out which roles this host has in the config. It replaces a nil Host or Config with an empty one.
func newExamination(in Input) *examination {
	in.Host = cmp.Or(in.Host, &facts.Host{})
	in.Config = cmp.Or(in.Config, &config.Config{})
	e := &examination{Input: in, hidden: map[netip.Addr]config.Service{}, seen: map[any]bool{}}
	for _, service := range in.Config.Services {
		for _, real := range service.RemoteServers() {
			for _, a := range in.Host.Has(real.Address) {
				e.serverRoles = append(e.serverRoles, serverRole{service: service, real: real, ifname: a.Interface})
			}
		}
	}

	for _, d := range e.serverRoles {
		if !d.service.ServersHaveVIP() {
			continue
		}
		for _, vip := range d.service.Addresses() {
			if !e.hides(vip) && d.serves(vip) {
				e.hidden[vip] = d.service
			}
		}
	}

	for _, v := range in.Config.VRRP {
		// Real servers read the same config. Unless it lists priorities by node or the daemon is running, we can only
		// guess that a host that isn't a real server is a node.
		prioritiesByNode := len(v.Priorities.ByNode) > 0
		surelyDirector := prioritiesByNode || in.Status != nil
		probablyDirector := surelyDirector || len(e.serverRoles) == 0
		_, linkExists := in.Host.Link(v.Interface)
		linkMissing := !linkExists && in.Host.Links != nil
		switch {
		case !v.RunsHere():
		case linkExists && probablyDirector:
			e.routers = append(e.routers, v)
		case linkMissing && surelyDirector:
			e.absent = append(e.absent, v)
		}
	}

	e.anycastBlocks = e.findAnycastBlocks()
	e.blockByVIP = make(map[netip.Addr]*config.VRRP)
	for _, block := range slices.Backward(e.blocks()) {
		for _, vip := range block.VIPs() {
			e.blockByVIP[vip] = &block
		}
	}
	e.served = slicesx.Filter(in.Config.Services, func(s config.Service) bool {
		_, director := e.blockNamed(s.VRRP)
		return director
	})
	return e
}

// hasAddress reports whether any interface of this host has the address.
func (e *examination) hasAddress(addr netip.Addr) bool { return len(e.Host.Has(addr)) > 0 }

// hides reports whether this host needs vip as a real server, and therefore must not answer ARP for it.
func (e *examination) hides(vip netip.Addr) bool {
	_, ok := e.hidden[vip]
	return ok
}

// Roles describes what this host is according to the config, with entries such as "director of NAME" and "real server
// of SERVICE".
func Roles(in Input) []string {
	e := newExamination(in)
	var roles []string
	for _, v := range slices.Concat(e.blocks(), e.absent) {
		roles = append(roles, "director of "+v.Name)
	}
	for _, d := range e.serverRoles {
		roles = slicesx.Include(roles, "real server of "+d.service.Name)
	}
	return roles
}

// active reports whether this host is a node on which haldir appears to have started, because the daemon responds or
// the IPVS table isn't empty. Before that, the kernel parameters that haldir sets at startup may still be missing.
func (e *examination) active() bool {
	started := e.Status != nil || len(e.Host.Table) > 0
	return len(e.blocks()) > 0 && started
}

// interfaces returns the interfaces that this node's [[vrrp]] blocks use for adverts or VIPs, without duplicates.
func (e *examination) interfaces() []string {
	var names []string
	for _, v := range e.routers {
		names = slicesx.Include(names, v.Interfaces()...)
	}
	return names
}

// Readable arguments for functions that select an IP family with an ipv4 bool parameter.
const (
	forIPv4 = true
	forIPv6 = false
)

// balances reports whether this node has a service in the given IP family: IPv4 if ipv4 is true, and IPv6 otherwise.
func (e *examination) balances(ipv4 bool) bool {
	return slices.ContainsFunc(e.served, func(s config.Service) bool {
		return hasFamily(s, ipv4)
	})
}

// hasFamily reports whether s listens on an IPv4 address if ipv4 is true, or on an IPv6 address otherwise.
func hasFamily(s config.Service, ipv4 bool) bool {
	return slices.ContainsFunc(s.Endpoints(), func(at netip.AddrPort) bool {
		return at.Addr().Is4() == ipv4
	})
}

// forwards reports whether this host has a service with the given forwarding mode and IP family, either in the config
// or in the kernel's IPVS table.
func (e *examination) forwards(mode ipvsctl.Forward, ipv4 bool) bool {
	configured := func(s config.Service) bool {
		return s.Forward.IPVS() == mode && hasFamily(s, ipv4)
	}
	loaded := func(s ipvsctl.LiveService) bool {
		return slices.ContainsFunc(s.Dests, func(d ipvsctl.LiveDest) bool {
			return d.Forward == mode && d.Key.Address.Is4() == ipv4
		})
	}
	return slices.ContainsFunc(e.served, configured) || slices.ContainsFunc(e.Host.Table, loaded)
}

// serves reports whether the service can forward packets for vip to this real server, which depends on their IP
// families.
func (d serverRole) serves(vip netip.Addr) bool {
	s := d.service.At(netip.AddrPortFrom(vip, 0))
	return slices.ContainsFunc(s.RemoteServers(), func(r config.Real) bool {
		return r.Address == d.real.Address
	})
}

// endpoints returns the service's VIPs and ports whose packets can be forwarded to this real server.
func (d serverRole) endpoints() []netip.AddrPort {
	return slicesx.Filter(d.service.Endpoints(), func(at netip.AddrPort) bool {
		return d.serves(at.Addr())
	})
}

// answersARP reports whether l is the kind of interface that answers ARP, meaning that it's neither loopback nor NOARP.
func answersARP(l netif.Link) bool { return !l.Loopback && !l.NoARP }

// blockOf returns the [[vrrp]] or [[anycast]] block that contains vip, if this host is one of that block's nodes.
func (e *examination) blockOf(vip netip.Addr) (config.VRRP, bool) {
	if block, found := e.blockByVIP[vip]; found {
		return *block, true
	}
	return config.VRRP{}, false
}

// frontOf returns the interface on which clients' packets for vip arrive. That's the VIP's own interface, unless it's a
// dummy, in which case it's the block's interface.
func (e *examination) frontOf(v config.VRRP, vip netip.Addr) string {
	ifname := v.InterfaceOf(vip)
	if link, _ := e.Host.Link(ifname); link.Dummy() {
		return v.Interface
	}
	return ifname
}

// blockNamed returns the [[vrrp]] or [[anycast]] block with this name, if this host is one of that block's nodes.
func (e *examination) blockNamed(name string) (config.VRRP, bool) {
	return slicesx.Find(e.blocks(), func(v config.VRRP) bool { return v.Name == name })
}

// isMaster reports whether the local daemon says that it's master of the named virtual router.
func (e *examination) isMaster(router string) bool {
	return e.Status != nil && slices.ContainsFunc(e.Status.Routers, func(r api.RouterStatus) bool {
		return r.Name == router && r.State == vrrpstate.Master
	})
}

// addedByHaldir reports whether a carries the protocol tag that haldir puts on the addresses it adds.
func addedByHaldir(a facts.Address) bool { return a.Proto == netif.Protocol }
