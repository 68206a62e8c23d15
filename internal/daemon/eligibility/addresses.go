package eligibility

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// compareAddresses compares the nodes' addresses for a block. If a node's configuration lacks an address that another
// node has configured, compareAddresses records that address for the node that lacks it.
func (in *Inputs) compareAddresses(block config.VRRP, nodes []Member) {
	for i := range nodes {
		member := &nodes[i]
		masterLacks := member.Master && member.Lack.Exists()
		explained := member.MissingAddress.Exists() || masterLacks
		takesPart := member.Master || member.CanTakeOver
		if explained || !takesPart {
			continue
		}
		missing := firstMissing(block.VIPs(), in.configured(member.Node))
		if member.Node == in.Config.Node && !member.Master { // a backup here must have the addresses of the master
			for _, other := range nodes {
				if !other.Master {
					continue
				}
				missing = netip.Addr{}
				theirs := in.configuredIn(block, other.Node)
				if len(theirs) > 0 { // this usually saves the call of VIPs, which reads all blocks
					missing = firstMissing(theirs, in.Config.VIPs())
				}
			}
		}
		if missing.IsValid() {
			member.MissingAddress = missingAddress(missing, "is not configured")
			continue
		}
		moved := in.movedAway(block, member.Node)
		if member.Master && moved.IsValid() {
			member.MissingAddress = missingAddress(moved, fmt.Sprintf("is not in virtual router %q", block.Name))
		}
	}
}

// movedAway returns one of a block's addresses that the block's master does not advertise for any router. That happens
// while an address moves between routers with different masters. The result is the zero address if there is no such
// address, if that is uncertain, or if this node is the master.
func (in *Inputs) movedAway(block config.VRRP, master string) netip.Addr {
	sender := in.alive(master)
	if sender == nil || sender.Partial {
		return netip.Addr{}
	}
	for _, a := range block.VIPs() {
		router := config.RouterName(block.Name, a.Is6())
		listed := in.Advertised[router]
		if len(listed) == 0 || slices.Contains(listed, a) {
			continue
		}
		elsewhere := false
		for name, r := range in.RoutersOf(sender) {
			if r.State != vrrpstate.Master {
				continue
			}
			heard := in.AdvertSenders[name].IsValid()
			if !heard || slices.Contains(in.Advertised[name], a) {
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
func (in *Inputs) configuredIn(block config.VRRP, node string) []netip.Addr {
	inBlockNetwork := func(a netip.Addr) bool {
		return slices.ContainsFunc(block.Addresses, func(network netip.Prefix) bool { return network.Contains(a) })
	}
	return slicesx.Filter(in.configured(node), inBlockNetwork)
}

// configured returns the virtual addresses in the configuration of another node, if that configuration differs from
// this node's. It returns none if the configuration is the same, or unknown.
func (in *Inputs) configured(node string) []netip.Addr {
	sender := in.alive(node)
	known := sender != nil && !sender.Partial
	if known && sender.ConfigDigest != in.Config.Digest() {
		return sender.Addresses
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
func (in *Inputs) Omits(node string, address netip.Addr) bool {
	missing := firstMissing([]netip.Addr{address}, in.configured(node))
	return missing.IsValid()
}

// missingAddress returns the value of Member.MissingAddress. The predicate completes a sentence that begins with the
// address, as in "is missing".
func missingAddress(address netip.Addr, predicate string) hindrance.Hindrance {
	return hindrance.Of(hindrance.Address, address.String()).Described(predicate)
}
