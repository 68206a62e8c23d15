package doctor

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/conntrack"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// kernelKinds lists the findings about kernel modules, IPVS parameters and conntrack.
var kernelKinds = []Kind{
	{"module-missing", Fault, "the kernel lacks a feature that the configuration needs on this host"},
	{"module-optional", Note, "haldir works, but without that function"},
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
	{"conn-table-small", Warning, "the kernel searches a long list for each packet, which costs CPU time"},
}

// kernelRules groups the checks on the kernel's modules, parameters and tables.
type kernelRules struct{ *examination }

// ipvsSysctls reports the net.ipv4.vs parameters that this node's services need but that are set to 0.
func (e kernelRules) ipvsSysctls() {
	if !e.active() || len(e.Host.Table) == 0 {
		return
	}
	persistent := slices.ContainsFunc(e.Host.Table, func(s ipvsctl.LiveService) bool { return s.Persistence > 0 })
	snat := slices.ContainsFunc(e.served, config.Service.SNAT)
	require := func(name, id, title string) {
		if e.ipvsSettingOff(name) {
			evidence := "net.ipv4.vs." + name + " = 0"
			remedy := "sysctl -w net.ipv4.vs." + name + "=1" + keptByHaldir
			e.found(id, title, evidence, remedy)
		}
	}

	require("expire_nodest_conn", "expire-nodest", "connections to removed real servers stay open")
	require("conn_reuse_mode", "conn-reuse", "a reused client port keeps its previous real server")
	if persistent && !e.Config.KeepQuiescentTemplates {
		require("expire_quiescent_template", "expire-quiescent",
			"persistent clients stay with a real server of weight 0")
	}
	if e.forwards(ipvsctl.TUN, forIPv4) {
		require("pmtu_disc", "pmtu-disc", "path MTU discovery is off for tunnels")
	}
	if snat {
		require("conntrack", "snat-untracked", "connections of IPVS are not tracked, but source NAT needs that")
	}
}

// conntrack reports a conntrack table that's nearly full.
func (e kernelRules) conntrack() {
	count, ok := e.Host.Number("net/netfilter/nf_conntrack_count")
	limit, okLimit := e.Host.Number("net/netfilter/nf_conntrack_max")
	if !ok || !okLimit || limit <= 0 {
		return
	}
	usesNAT := e.forwards(ipvsctl.NAT, forIPv4) || e.forwards(ipvsctl.NAT, forIPv6)
	hasRole := len(e.serverRoles) > 0 || len(e.blocks()) > 0
	matters := usesNAT || hasRole
	table := conntrack.Table{Count: count, Limit: limit}
	if !matters || table.NearlyFull() == nil {
		return
	}
	percent := count * 100 / limit
	title := fmt.Sprintf("the kernel tracks %d connections, %d %% of its limit", count, percent)
	evidence := fmt.Sprintf("net.netfilter.nf_conntrack_count = %d of nf_conntrack_max = %d", count, limit)
	e.found("conntrack-full", title, evidence, table.Remedy())
}

const (
	// maxPerBucket is the average number of connections per bucket above which the IPVS hash table counts as too small.
	maxPerBucket = 8
	// maxConnTabBits is the largest value of conn_tab_bits that all kernels accept.
	maxConnTabBits = 20
)

// buckets reports an IPVS connection hash table that's too small for its load. The kernel fixes its size when it loads
// ip_vs.
func (e kernelRules) buckets() {
	entries := e.Host.Table.Entries()
	buckets := uint64(e.Host.Buckets)
	canGrow := buckets > 0 && buckets < 1<<maxConnTabBits
	crowded := entries > maxPerBucket*buckets
	if !canGrow || !crowded {
		return
	}
	title := fmt.Sprintf("the connection table of IPVS has %d connections for each bucket", entries/buckets)
	evidence := fmt.Sprintf("the real servers in the IPVS table have %d connections, and the hash table has %d buckets",
		entries, buckets)
	remedy := fmt.Sprintf("echo 'options ip_vs conn_tab_bits=%d' > /etc/modprobe.d/ip_vs.conf, "+
		"or ip_vs.conn_tab_bits=%[1]d on the kernel's command line if ip_vs is built in; "+
		"then reboot one director after the other", maxConnTabBits)
	e.found("conn-table-small", title, evidence, remedy)
}
