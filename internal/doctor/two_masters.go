package doctor

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// silenceRealServer is the remedy for a real server that answers ARP for a VIP.
const silenceRealServer = "run haldir doctor on that real server, which prints the commands that stop its answers"

// duplicateRemedy returns the remedy for when several hosts have the VIPs of the virtual router v. It depends on whose
// adverts were heard and on whether a firewall-vrrp finding has been recorded, so the firewall check has to run first.
func (e *examination) duplicateRemedy(v config.VRRP) string {
	const remove = "choose a different address for this pair, " +
		"or remove it from the host that is not master, unless it is that host's own"
	network := e.lostAdverts(v).Remedy()
	masters := e.masters(v)
	onlyOtherMaster := len(masters) == 1 && !e.isMaster(v.Name)
	switch {
	case onlyOtherMaster: // that master's adverts arrive here, so a second master's would too
		return remove
	case slices.ContainsFunc(e.findings, func(f Finding) bool { return f.ID == "firewall-vrrp" }):
		return "follow the remedy of firewall-vrrp; if the other host is no node, " + remove
	case len(masters) > 1:
		return "adverts arrive here, so give all nodes the same configuration and pair key, " +
			"and accept VRRP in their firewalls; if two masters remain, " + network
	}
	return "if both are nodes and master, " + network + "; otherwise " + remove
}

// lostAdverts collects what this host knows about a virtual router's nodes, for the remedy when they don't hear each
// other's adverts. Unknown node names become placeholders.
func (e *examination) lostAdverts(router config.VRRP) LostAdverts {
	block, _ := slicesx.Find(e.Config.VRRP, func(v config.VRRP) bool { return v.Name == config.Block(router.Name) })
	nodes := slices.Sorted(maps.Keys(block.Priorities.ByNode))
	_, director := e.blockNamed(block.Name)
	switch {
	case len(nodes) > 1:
	case director:
		nodes = []string{e.Config.Node, "THE OTHER NODE"}
	default:
		nodes = []string{"ONE NODE", "THE OTHER NODE"}
	}
	vip4, _ := slicesx.Find(block.VIPs(), netip.Addr.Is4)
	linkLocal := netip.MustParseAddr("fe80::")
	own := []netip.Addr{e.ownAddress(block.Interface, vip4), e.ownAddress(block.Interface, linkLocal)}
	return LostAdverts{Block: block, Nodes: nodes, Known: map[string][]netip.Addr{e.Config.Node: own}}
}
