package pair

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// compareAddresses compares the nodes' addresses for a block. If a node's configuration lacks an address that another
// node has configured, compareAddresses records that address for the node that lacks it.
func (v *Pair) compareAddresses(block config.VRRP, nodes []On) {
	for i := range nodes {
		on := &nodes[i]
		masterLacks := on.Master && on.Lack.Exists()
		explained := on.Gap.Exists() || masterLacks
		takesPart := on.Master || on.Can
		if explained || !takesPart {
			continue
		}
		missing := firstMissing(block.VIPs(), v.configured(on.Node))
		if on.Node == v.Config.Node && !on.Master { // a backup here must have the addresses of the master
			for _, other := range nodes {
				if !other.Master {
					continue
				}
				missing = netip.Addr{}
				if theirs := v.configuredIn(block, other.Node); len(theirs) > 0 { // rare, and VIPs reads all blocks
					missing = firstMissing(theirs, v.Config.VIPs())
				}
			}
		}
		if missing.IsValid() {
			on.Gap = gap(missing, "is not configured")
		} else if moved := v.movedAway(block, on.Node); on.Master && moved.IsValid() {
			on.Gap = gap(moved, fmt.Sprintf("is not in virtual router %q", block.Name))
		}
	}
}

// movedAway returns one of a block's addresses that the block's master does not advertise for any router. That happens
// while an address moves between routers with different masters. The result is the zero address if there is no such
// address, if that is uncertain, or if this node is the master.
func (v *Pair) movedAway(block config.VRRP, master string) netip.Addr {
	p := v.alive(master)
	if p == nil || p.Partial {
		return netip.Addr{}
	}
	for _, a := range block.VIPs() {
		listed := v.Advertised[config.RouterName(block.Name, a.Is6())]
		if len(listed) == 0 || slices.Contains(listed, a) {
			continue
		}
		elsewhere := false
		for name, r := range v.RoutersOf(p) {
			if r.State != vrrp.Master.String() {
				continue
			}
			heard := v.Heard[name].IsValid()
			if !heard || slices.Contains(v.Advertised[name], a) {
				elsewhere = true
				break
			}
		}
		if !elsewhere {
			return a
		}
	}
	return netip.Addr{}
}

// configuredIn returns the addresses that a node has configured in the networks of a block.
func (v *Pair) configuredIn(block config.VRRP, node string) []netip.Addr {
	return slicesx.Filter(v.configured(node), func(a netip.Addr) bool {
		return slices.ContainsFunc(block.Addresses, func(p netip.Prefix) bool { return p.Contains(a) })
	})
}

// configured returns the virtual addresses in the configuration of another node, if that configuration differs from
// this node's. It returns none if the configuration is the same, or unknown.
func (v *Pair) configured(node string) []netip.Addr {
	p := v.alive(node)
	known := p != nil && !p.Partial
	if known && p.Config != v.Config.Digest() {
		return p.Addresses
	}
	return nil
}

// firstMissing returns the first wanted address that is not among the known ones. If the list of known addresses is
// empty, it returns the zero address.
func firstMissing(wanted, known []netip.Addr) netip.Addr {
	if len(known) == 0 {
		return netip.Addr{}
	}
	missing, _ := slicesx.Find(wanted, func(a netip.Addr) bool {
		return !slices.Contains(known, a)
	})
	return missing
}

// Omits reports whether the configuration of another node is known to lack a virtual address.
func (v *Pair) Omits(node string, address netip.Addr) bool {
	return firstMissing([]netip.Addr{address}, v.configured(node)).IsValid()
}

// gap returns the value of On.Gap. The predicate completes a sentence that begins with the address, as in "is missing".
func gap(address netip.Addr, predicate string) hindrance.Hindrance {
	return hindrance.Of(hindrance.Address, address.String()).Described(predicate)
}
