package doctor

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// kernelKinds concern kernel modules, the settings of IPVS and connection tracking.
var kernelKinds = []Kind{
	{"module-missing", Fault, "the kernel lacks a feature that the configuration needs on this host"},
	{"scheduler-missing", Fault, "the kernel rejects services with this scheduler"},
	{"expire-nodest", Warning, "connections to a removed real server hang until the client gives up"},
	{"expire-quiescent", Warning, "persistent clients stay with a real server whose weight is 0"},
	{
		"conn-reuse", Warning,
		"a client that reuses a port is sent to its previous real server, even if that has weight 0",
	},
	{
		"pmtu-disc", Warning,
		"packets that are too large for a tunnel are sent in fragments, " +
			"which many networks drop, and clients do not learn to send smaller ones",
	},
	{
		"snat-untracked", Fault,
		"the director does not replace the source of requests, so the replies do not return to it",
	},
	{"conntrack-full", Warning, "when the table of tracked connections is full, the kernel drops new ones"},
	{"conn-table-small", Warning, "the kernel searches a long list for each packet, which costs processor time"},
}

// Modules returns the kernel modules that the configuration needs on this host.
func Modules(in Input) []string {
	kernel := kernelRules{newExamination(in)}
	return slicesx.Map(kernel.modulesFor(), func(n need) string { return n.module })
}

// need describes a required kernel module. The field id is the kind of finding if the module is missing, and the field
// "of" names the first feature that requires the module.
type need struct{ module, id, of string }

// kernelRules examine the modules, parameters and tables of the kernel.
type kernelRules struct{ *examination }

func (p kernelRules) modulesFor() []need {
	var needs []need
	add := func(module, id, of string) {
		listed := slices.ContainsFunc(needs, func(n need) bool { return n.module == module })
		if !listed {
			needs = append(needs, need{module, id, of})
		}
	}
	for _, s := range p.served {
		add("ip_vs", "module-missing", "a director with services")
		add("ip_vs_"+s.Scheduler, "scheduler-missing", "scheduler "+s.Scheduler+" of service "+s.Name)
		for _, module := range snat.Modules() {
			if s.SNAT() {
				add(module, "module-missing", "source NAT of service "+s.Name)
			}
		}
		if engine := s.Attributes.PersistenceEngine; engine != "" {
			add("ip_vs_pe_"+engine, "module-missing", "persistence_engine "+engine+" of service "+s.Name)
		}
	}
	if p.needsDummy() {
		add("dummy", "module-missing", "the default interface of [[anycast]]")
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

func (p kernelRules) modules() {
	for _, n := range p.modulesFor() {
		worksAnyway := n.module == "ip_vs" && p.Host.HasIPVS
		if p.Host.Modules[n.module] != netif.ModuleAbsent || worksAnyway {
			continue
		}
		p.found(n.id,
			fmt.Sprintf("%s is neither loaded, built in nor among the modules that kernel %s can load",
				n.module, p.Host.Kernel),
			"install the package with this kernel's modules (linux-modules-extra on some distributions), "+
				"or another kernel; then modprobe "+n.module,
			"this kernel has no module %s, which %s needs", n.module, n.of)
	}
}

func (p kernelRules) ipvsSysctls() {
	if !p.active() || len(p.Host.Table) == 0 {
		return
	}
	persistent := slices.ContainsFunc(p.Host.Table, func(s ipvsctl.LiveService) bool { return s.Persistence > 0 })
	snat := slices.ContainsFunc(p.served, config.Service.SNAT)
	require := func(name, id, title string) {
		if p.ipvsSettingOff(name) {
			p.found(id, "net.ipv4.vs."+name+" = 0", "sysctl -w net.ipv4.vs."+name+"=1", "%s", title)
		}
	}

	require("expire_nodest_conn", "expire-nodest", "connections to removed real servers stay open")
	require("conn_reuse_mode", "conn-reuse", "a reused client port keeps its previous real server")
	if persistent {
		require("expire_quiescent_template", "expire-quiescent",
			"persistent clients stay with a real server of weight 0")
	}
	if p.forwards(ipvsctl.TUN, forIPv4) {
		require("pmtu_disc", "pmtu-disc", "path MTU discovery is off for tunnels")
	}
	if snat {
		require("conntrack", "snat-untracked", "connections of IPVS are not tracked, but source NAT needs that")
	}
}

// The connection tracking table counts as nearly full when it has reached fullPercent of its limit.
const fullPercent = 80

func (p kernelRules) conntrack() {
	count, ok := p.Host.Number("net/netfilter/nf_conntrack_count")
	limit, okLimit := p.Host.Number("net/netfilter/nf_conntrack_max")
	if !ok || !okLimit || limit <= 0 {
		return
	}
	usesNAT := p.forwards(ipvsctl.NAT, forIPv4) || p.forwards(ipvsctl.NAT, forIPv6)
	hasRole := len(p.duties) > 0 || len(p.blocks()) > 0
	matters := usesNAT || hasRole
	nearlyFull := count >= limit*fullPercent/100
	if !matters || !nearlyFull {
		return
	}
	p.found("conntrack-full",
		fmt.Sprintf("net.netfilter.nf_conntrack_count = %d of nf_conntrack_max = %d", count, limit),
		fmt.Sprintf("sysctl -w net.netfilter.nf_conntrack_max=%d, or exclude the services from tracking (nft notrack)",
			4*limit),
		"the kernel tracks %d connections, %d %% of its limit", count, count*100/limit)
}

const (
	// crowded is the number of connections for each bucket above which the table counts as too small.
	crowded = 8
	// mostBits is the largest value of conn_tab_bits that all kernels accept.
	mostBits = 20
)

// buckets reports a connection table with too few buckets. The kernel sets their number when it loads ip_vs.
func (p kernelRules) buckets() {
	entries := p.Host.Table.Entries()
	buckets := uint64(p.Host.Buckets)
	canGrow := buckets > 0 && buckets < 1<<mostBits
	if !canGrow || entries <= crowded*buckets {
		return
	}
	p.found("conn-table-small",
		fmt.Sprintf("the real servers in the IPVS table have %d connections, and the hash table has %d buckets",
			entries, buckets),
		fmt.Sprintf("echo 'options ip_vs conn_tab_bits=%d' > /etc/modprobe.d/ip_vs.conf, "+
			"or ip_vs.conn_tab_bits=%[1]d on the kernel's command line if ip_vs is built in; "+
			"then reboot one director after the other", mostBits),
		"the connection table of IPVS has %d connections for each bucket", entries/buckets)
}
