package doctor

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Input holds the facts for the examination.
type Input struct {
	Host *facts.Host
	// Config is the cluster's configuration; nil if this host has none.
	Config *config.Config
	// Warnings are those about the configuration, if this host reads it as a director.
	Warnings config.Diagnostics
	// Status is the status of the daemon; nil if it does not answer.
	Status *api.Status
	// Segment holds the observations of the segment; nil if it was not observed.
	Segment *facts.Segment
}

// examination is the examination of one host.
type examination struct {
	Input
	// routers are the virtual routers that this host is a director of.
	routers []config.VRRP
	// absent are the virtual routers that this host should be a director of, but whose interface does not exist.
	absent []config.VRRP
	// anycastBlocks are the [[anycast]] blocks of this host; see findAnycastBlocks.
	anycastBlocks []config.VRRP
	// serverRoles has an entry for each service and address at which this host is a real server.
	serverRoles []serverRole
	// served are the services that this host is a director of.
	served []config.Service
	// hidden contains the virtual addresses that this host must have without answering ARP for them. It maps each address
	// to the first service that needs it.
	hidden map[netip.Addr]config.Service
	// blockByVIP has the first block of each virtual address that this host is a director of.
	blockByVIP map[netip.Addr]*config.VRRP

	// onlyClientPorts limits the test packets to those of clients, and to one real server of each listener.
	onlyClientPorts bool
	cachedPlan      *testPlan // the result of the method plan; nil before its first call
	cachedOutcomes  *outcomes // the result of the method outcomes; nil before its first call

	findings []Finding
	seen     map[any]bool // used by the method firstTime
}

// serverRole is an address at which this host is a real server of a service.
type serverRole struct {
	service config.Service
	real    config.Real
	ifname  string // the interface that has the address
}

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
		// One priority for all nodes does not show which hosts are directors.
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

// hides reports whether this host must have a virtual address without answering ARP for it.
func (e *examination) hides(vip netip.Addr) bool {
	_, ok := e.hidden[vip]
	return ok
}

// Roles describes the roles of this host in the configuration.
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

// active reports whether this host balances services. Until it does, the settings that haldir applies at startup
// might be missing.
func (e *examination) active() bool {
	started := e.Status != nil || len(e.Host.Table) > 0
	return len(e.blocks()) > 0 && started
}

// interfaces returns the interfaces for virtual addresses, each once.
func (e *examination) interfaces() []string {
	var names []string
	for _, v := range e.routers {
		names = slicesx.Include(names, v.Interfaces()...)
	}
	return names
}

// The values for a parameter named ipv4, which selects an IP family.
const (
	forIPv4 = true
	forIPv6 = false
)

// balances reports whether this director has an IPv4 service if ipv4 is set, or an IPv6 service otherwise.
func (e *examination) balances(ipv4 bool) bool {
	return slices.ContainsFunc(e.served, func(s config.Service) bool {
		return hasFamily(s, ipv4)
	})
}

// hasFamily reports whether a service has a listener in the given IP family.
func hasFamily(s config.Service, ipv4 bool) bool {
	return slices.ContainsFunc(s.Endpoints(), func(at netip.AddrPort) bool {
		return at.Addr().Is4() == ipv4
	})
}

// forwards reports whether this director has a service with this mode and family, in the
// configuration or in the kernel.
func (e *examination) forwards(mode ipvsctl.Forward, ipv4 bool) bool {
	configured := func(s config.Service) bool {
		return forwarding.IPVS(s.Forward) == mode && hasFamily(s, ipv4)
	}
	loaded := func(s ipvsctl.LiveService) bool {
		return slices.ContainsFunc(s.Dests, func(d ipvsctl.LiveDest) bool {
			return d.Forward == mode && d.Key.Address.Is4() == ipv4
		})
	}
	return slices.ContainsFunc(e.served, configured) || slices.ContainsFunc(e.Host.Table, loaded)
}

// serves reports whether the real server can receive packets for a virtual address.
func (d serverRole) serves(vip netip.Addr) bool {
	s := d.service.At(netip.AddrPortFrom(vip, 0))
	return slices.ContainsFunc(s.RemoteServers(), func(r config.Real) bool {
		return r.Address == d.real.Address
	})
}

// endpoints returns the listeners of the service whose packets the real server can receive.
func (d serverRole) endpoints() []netip.AddrPort {
	return slicesx.Filter(d.service.Endpoints(), func(at netip.AddrPort) bool {
		return d.serves(at.Addr())
	})
}

// answersARP reports whether the kernel answers ARP on an interface for its addresses.
func answersARP(l netif.Link) bool { return !l.Loopback && !l.NoARP }

// blockOf returns the block that the address belongs to, if this host is a director of that block.
func (e *examination) blockOf(vip netip.Addr) (config.VRRP, bool) {
	if block, found := e.blockByVIP[vip]; found {
		return *block, true
	}
	return config.VRRP{}, false
}

// frontOf returns the interface on which clients reach a VIP of a block.
func (e *examination) frontOf(v config.VRRP, vip netip.Addr) string {
	ifname := v.InterfaceOf(vip)
	if link, _ := e.Host.Link(ifname); link.Dummy() {
		return v.Interface
	}
	return ifname
}

// blockNamed returns the block with this name, if this host is a director of that block.
func (e *examination) blockNamed(name string) (config.VRRP, bool) {
	return slicesx.Find(e.blocks(), func(v config.VRRP) bool { return v.Name == name })
}

// isMaster reports whether the daemon is master of a router.
func (e *examination) isMaster(router string) bool {
	return e.Status != nil && slices.ContainsFunc(e.Status.Routers, func(r api.RouterStatus) bool {
		return r.Name == router && r.State == vrrpstate.Master
	})
}

// addedByHaldir reports whether an address has haldir's tag.
func addedByHaldir(a facts.Address) bool { return a.Proto == netif.Protocol }
