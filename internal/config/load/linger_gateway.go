package load

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// warnGatewayLinger warns about linger on what looks like a NAT gateway. After a handover, the new master forwards the
// LAN's packets but relays the replies to the old master, so translated connections stall.
//
// The config doesn't say whether the host does NAT, so this is a guess: VIPs on several networks move together, and
// nothing suggests that clients connect to a server. A sync group gets one warning, at its first linger.
func (doc *document) warnGatewayLinger(b *vrrpBlock) {
	if b.Linger == 0 {
		return
	}
	group := doc.config.GroupOf(b.Name)
	movesAlong := func(name string) bool {
		return name == b.Name || (group != nil && slices.Contains(group.Members, name))
	}
	blocks := doc.vrrpByName[b.Name]
	if group != nil {
		blocks = slicesx.Filter(doc.vrrp, func(other *vrrpBlock) bool { return movesAlong(other.Name) })
	}
	first, _ := slicesx.Find(blocks, func(other *vrrpBlock) bool { return other.Linger > 0 })
	refused := doc.config.LingerObstacle(b.VRRP) != ""
	if b != first || refused {
		return
	}

	interfaces := doc.vipInterfaces(blocks)
	if len(interfaces) < 2 {
		return
	}
	balances := slices.ContainsFunc(doc.config.Services, func(s config.Service) bool { return movesAlong(s.VRRP) })
	if balances || doc.tracksServer(blocks, group) {
		return
	}

	where := "this block"
	if group != nil {
		where = fmt.Sprintf("any block of sync group %q", group.Name)
	}
	doc.report.warn(b.at("linger"), problem{
		message: fmt.Sprintf("with VIPs on %s and %s, this looks like a gateway. If it does NAT, "+
			"linger can stall its connections for almost a minute after a handover", interfaces[0], interfaces[1]),
		legal: "no linger or max_pause in " + where + "; or, if this is a proxy, a tracker for its port or process",
	})
}

// vipInterfaces lists the interfaces on which these blocks have a VIP and that lead to a network.
func (doc *document) vipInterfaces(blocks []*vrrpBlock) (names []string) {
	for _, b := range blocks {
		own := cmp.Or(b.VRRP.Interface, b.VRRP.InterfaceTemplate)
		for _, f := range b.allVIPs {
			name := cmp.Or(f.parsed.Interface, own)
			if slices.Contains(names, name) {
				continue
			}
			if name == own || doc.leadsToNetwork(f.parsed) {
				names = append(names, name)
			}
		}
	}
	return names
}

// leadsToNetwork reports whether the interface of a VIP with "dev" is connected to a network, unlike a dummy interface.
// Only a node knows its interfaces, so a /32 or /128 doesn't count unless this host has a network there.
func (doc *document) leadsToNetwork(vip config.ExtraAddress) bool {
	isDummy := doc.opt.IsDummy != nil && doc.opt.IsDummy(vip.Interface)
	if isDummy || vip.Interface == "lo" {
		return false
	}
	return !vip.Prefix.IsSingleIP() || slices.ContainsFunc(doc.networks, onInterface(vip.Interface))
}

// tracksServer reports whether these blocks or their sync group, which may be nil, track a server.
func (doc *document) tracksServer(blocks []*vrrpBlock, group *config.SyncGroup) bool {
	var all []trackBlock
	for _, b := range blocks {
		all = append(all, b.track...)
	}
	for _, g := range doc.groups {
		if group != nil && g.Name == group.Name {
			all = append(all, g.track...)
		}
	}
	return slices.ContainsFunc(all, doc.suggestsServer)
}

// suggestsServer reports whether a tracker seems to watch a server on this host that clients connect to.
func (doc *document) suggestsServer(t trackBlock) bool {
	switch t.Kind {
	case config.TrackProcess:
		process, _, _ := strings.Cut(t.Subject, " ")
		return !runsOnGateways(process)
	case config.TrackCheck:
		isOwn := func(a HostAddress) bool { return a.Prefix.Addr() == t.Address }
		return t.OfServer() || slices.ContainsFunc(doc.host.addresses, isOwn)
	case config.TrackScript:
		return scriptSuggestsServer(t.command)
	}
	return false
}

// scriptSuggestsServer reports whether a command looks for a process, a systemd unit or a local port. Any other script
// could be testing anything.
func scriptSuggestsServer(command []string) bool {
	if len(command) == 0 {
		return false
	}
	asksSystemd := filepath.Base(command[0]) == "systemctl"
	if asksSystemd || searchedProcess(command) != "" {
		return !slices.ContainsFunc(command[1:], runsOnGateways)
	}
	line := strings.Join(command, " ")
	return localURL().MatchString(line) || localPort().MatchString(line)
}

// runsOnGateways reports whether a process or unit is one that a gateway needs for forwarding.
func runsOnGateways(name string) bool {
	name = strings.TrimSuffix(name, ".service")
	return slices.Contains([]string{"conntrackd", "nftables", "firewalld", "bird", "frr", "zebra", "bgpd", "ospfd"}, name)
}
