package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/forwardguard"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// The kernel modules that each feature needs, as listed in docs/reference/host.md. The tunnel modules are in devices.
var (
	serviceModules    = []string{"ip_vs"}
	ruleModules       = []string{"nf_tables"}
	snatModules       = snat.Modules()
	vmacModules       = []string{"macvlan"}
	anycastModules    = []string{"dummy"}
	lingerModules     = []string{"nf_tables", "nft_dup_netdev", "inet_diag", "tcp_diag"}
	ipvsLingerModules = []string{"nft_ct", "nft_dup_ipv4", "nft_dup_ipv6"}
	redirectModules   = []string{"nf_tables", "nft_chain_nat", "nft_redir", "nft_fib_inet"}
	ftpModules        = []string{config.FTPModule}
	gueModules        = []string{"fou"}

	// These modules are optional, because clients are served without them.
	socketModules   = []string{"inet_diag", "tcp_diag", "nf_conntrack_netlink"}
	firewallModules = []string{"nft_ct", "nf_conntrack_netlink", "tun", "sch_ingress", "cls_u32", "act_mirred"}
)

// Modules returns the names of the kernel modules that the config needs on this host, including optional ones. Pass
// them to facts.Host.ReadModules before calling Examine.
func Modules(in Input) []string {
	kernel := kernelRules{newExamination(in)}
	return slicesx.Map(kernel.requiredModules(), func(n requiredModule) string { return n.module })
}

// requiredModule is a kernel module that the config needs on this host.
type requiredModule struct {
	module  string
	id      string // the kind of finding if the module is missing
	feature string // the first feature that needs the module
}

// requirements is a list of needed kernel modules without duplicates.
type requirements []requiredModule

// add appends the modules that aren't listed yet. id is the kind of finding to report if one is missing.
func (r *requirements) add(id, feature string, modules ...string) {
	for _, module := range modules {
		if !slices.ContainsFunc(*r, func(n requiredModule) bool { return n.module == module }) {
			*r = append(*r, requiredModule{module: module, id: id, feature: feature})
		}
	}
}

func (r *requirements) need(feature string, modules ...string) {
	r.add("module-missing", feature, modules...)
}

func (e kernelRules) requiredModules() requirements {
	var r requirements
	for _, s := range e.served {
		r.addService(s)
	}
	if len(e.served) > 0 && len(e.Config.OwnServers) > 0 {
		r.need("a node that is also a real server", ruleModules...)
	}
	if len(e.served) > 0 && e.Config.NeedsFTPModule() {
		r.need("passive FTP", ftpModules...)
	}
	for _, v := range e.routers {
		hasServices := slices.ContainsFunc(e.served, func(s config.Service) bool { return s.VRRP == v.Name })
		r.addRouter(v, hasServices)
	}
	if e.needsDummy() {
		r.need("the default interface of [[anycast]]", anycastModules...)
	}
	for _, d := range e.serverRoles {
		r.addRealServer(d)
	}
	if len(e.routers) > 0 && len(e.served) == 0 {
		r.add("module-optional", "finding and resetting the connections of clients", socketModules...)
	}
	if len(e.Host.Firewall.NFT) > 0 {
		r.add("module-optional", "the test of the firewall", firewallModules...)
	}
	return r
}

func (r *requirements) addService(s config.Service) {
	r.need("a director with services", serviceModules...)
	r.add("scheduler-missing", "scheduler "+s.Scheduler+" of service "+s.Name, "ip_vs_"+s.Scheduler)
	if s.SNAT() {
		r.need("source NAT of service "+s.Name, snatModules...)
	}
	if s.NAT() {
		for _, listen := range s.Listen {
			r.add("module-optional", "keeping other hosts out of the real servers' network",
				forwardguard.Modules(listen.Addr().Is6())...)
		}
	}
	if s.FWMark != 0 {
		r.need("fwmark of service "+s.Name, ruleModules...)
	}
	if engine := s.Attributes.PersistenceEngine; engine != "" {
		r.need("persistence_engine "+engine+" of service "+s.Name, "ip_vs_pe_"+engine)
	}
}

func (r *requirements) addRouter(v config.VRRP, hasServices bool) {
	if v.VMAC {
		r.need("vmac of "+v.Name, vmacModules...)
	}
	if len(v.Units) > 0 {
		r.need("units of "+v.Name, ruleModules...)
	}
	if v.RequiresLinger() {
		r.need("linger of "+v.Name, lingerModules...)
	}
	if v.RequiresLinger() && hasServices {
		has6 := slices.ContainsFunc(v.Addresses, func(p netip.Prefix) bool { return p.Addr().Is6() })
		unused := func(module string) bool { return module == "nft_dup_ipv6" && !has6 } // a kernel may lack IPv6
		r.need("linger of "+v.Name, slices.DeleteFunc(slices.Clone(ipvsLingerModules), unused)...)
	}
}

func (r *requirements) addRealServer(d serverRole) {
	if d.service.Redirect {
		r.need("redirect of service "+d.service.Name, redirectModules...)
	}
	if d.service.Forward != forwarding.TUN {
		return
	}
	feature := "TUN service " + d.service.Name
	for _, at := range d.endpoints() {
		name, _ := d.tunnel(at.Addr())
		r.need(feature, devices[name].module)
	}
	if d.service.Attributes.Tunnel.Type == "gue" {
		r.need(feature, gueModules...)
	}
	r.need(feature, ruleModules...)
}

func (e kernelRules) modules() {
	for _, n := range e.requiredModules() {
		worksAnyway := n.module == "ip_vs" && e.Host.HasIPVS
		if e.Host.Modules[n.module] != netif.ModuleAbsent || worksAnyway {
			continue
		}
		title := fmt.Sprintf("this kernel has no module %s, which %s needs", n.module, n.feature)
		evidence := fmt.Sprintf("%s is neither loaded, built in nor among the modules that kernel %s can load",
			n.module, e.Host.Kernel)
		remedy := "install the package with this kernel's modules (linux-modules-extra on some distributions), " +
			"or another kernel; if this host loads no modules after its boot, " +
			"list " + n.module + " in /etc/modules-load.d"
		e.found(n.id, title, evidence, remedy)
	}
}
