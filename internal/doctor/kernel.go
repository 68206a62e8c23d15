package doctor

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// kernelKinds concern kernel modules, the settings of IPVS and connection tracking.
var kernelKinds = []Kind{
	{"module-missing", Fault, "the kernel lacks a feature that the configuration needs on this host"},
	{"scheduler-missing", Fault, "the kernel rejects services with this scheduler"},
	{"expire-nodest", Warning, "connections to a removed real server hang until the client gives up"},
	{"expire-quiescent", Warning, "persistent clients stay with a real server whose weight is 0"},
	{"conn-reuse", Warning, "a client that reuses a port is sent to its previous real server, even if that has weight 0"},
	{"pmtu-disc", Warning, "packets that are too large for a tunnel are sent in fragments, which many networks drop, and clients do not learn to send smaller ones"},
	{"conntrack-full", Warning, "when the table of tracked connections is full, the kernel drops new ones"},
}

// Modules returns the kernel modules that the configuration needs on this host.
func Modules(in Input) []string {
	return slicesx.Map(newExamination(in).modulesFor(), func(n need) string { return n.module })
}

// need describes a required kernel module. The field id is the kind of finding if the module is missing, and the field
// "of" names the first feature that requires the module.
type need struct{ module, id, of string }

func (p *examination) modulesFor() []need {
	var needs []need
	add := func(module, id, of string) {
		if !slices.ContainsFunc(needs, func(n need) bool { return n.module == module }) {
			needs = append(needs, need{module, id, of})
		}
	}
	for _, s := range p.served {
		add("ip_vs", "module-missing", "a director with services")
		add("ip_vs_"+s.Scheduler, "scheduler-missing", "scheduler "+s.Scheduler+" of service "+s.Name)
		if engine := s.Attributes.PersistenceEngine; engine != "" {
			add("ip_vs_pe_"+engine, "module-missing", "persistence_engine "+engine+" of service "+s.Name)
		}
	}
	for _, d := range p.duties {
		if d.service.Forward != "tun" {
			continue
		}
		for _, at := range d.endpoints() {
			name, _ := d.tunnel(at.Addr())
			add(devices[name].module, "module-missing", "TUN service "+d.service.Name)
		}
		if d.service.Attributes.Tunnel.Type == "gue" {
			add("fou", "module-missing", "TUN service "+d.service.Name)
		}
	}
	return needs
}

func (p *examination) modules() {
	for _, n := range p.modulesFor() {
		if p.Host.Modules[n.module] != netif.ModuleAbsent || n.module == "ip_vs" && p.Host.HasIPVS {
			continue
		}
		p.found(n.id, fmt.Sprintf("%s is neither loaded, built in nor among the modules that kernel %s can load", n.module, p.Host.Kernel),
			"install the package with this kernel's modules (linux-modules-extra on some distributions), or another kernel; then modprobe "+n.module,
			"this kernel has no module %s, which %s needs", n.module, n.of)
	}
}

func (p *examination) ipvsSysctls() {
	if !p.active() || len(p.Host.Table) == 0 {
		return
	}
	persistent := slices.ContainsFunc(p.Host.Table, func(s ipvsctl.LiveService) bool { return s.Persistence > 0 })
	for _, s := range []struct {
		name, id, what string
		matters        bool
	}{
		{"expire_nodest_conn", "expire-nodest", "connections to removed real servers stay open", true},
		{"conn_reuse_mode", "conn-reuse", "a reused client port keeps its previous real server", true},
		{"expire_quiescent_template", "expire-quiescent", "persistent clients stay with a real server of weight 0", persistent},
		{"pmtu_disc", "pmtu-disc", "path MTU discovery is off for tunnels", p.forwards(ipvsctl.TUN, true)},
	} {
		if v, ok := p.Host.Number("net/ipv4/vs/" + s.name); ok && v == 0 && s.matters {
			p.found(s.id, "net.ipv4.vs."+s.name+" = 0", "sysctl -w net.ipv4.vs."+s.name+"=1", "%s", s.what)
		}
	}
}

// The connection tracking table counts as nearly full when it has reached fullPercent of its limit.
const fullPercent = 80

func (p *examination) conntrack() {
	count, ok := p.Host.Number("net/netfilter/nf_conntrack_count")
	limit, okLimit := p.Host.Number("net/netfilter/nf_conntrack_max")
	tracks := p.forwards(ipvsctl.NAT, true) || p.forwards(ipvsctl.NAT, false) || len(p.duties) > 0 || len(p.routers) > 0
	if !ok || !okLimit || limit <= 0 || !tracks || count < limit*fullPercent/100 {
		return
	}
	p.found("conntrack-full", fmt.Sprintf("net.netfilter.nf_conntrack_count = %d of nf_conntrack_max = %d", count, limit),
		fmt.Sprintf("sysctl -w net.netfilter.nf_conntrack_max=%d, or exclude the services from tracking (nft notrack)", 4*limit),
		"the kernel tracks %d connections, %d %% of its limit", count, count*100/limit)
}
