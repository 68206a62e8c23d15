package firewall

import (
	"context"
	"slices"

	"github.com/google/nftables"
)

// Forwarding describes what other programs' rules do with the packets that this host forwards.
type Forwarding struct {
	// Closed is set if nftables drops them unless a rule accepts them. The rules of iptables-legacy can't be read.
	Closed bool
	// Translates is set if there are NAT rules, such as masquerading, which means that conntrack is on.
	Translates bool
}

// ReadForwarding examines the rules for one IP family in the network namespace of this thread. It loads no module.
// Because a takeover may be waiting, it only reads base chains, and so misses a final drop in a chain they jump to.
func ReadForwarding(ctx context.Context, ipv6 bool) (Forwarding, error) {
	family := nftables.TableFamilyIPv4
	if ipv6 {
		family = nftables.TableFamilyIPv6
	}
	legacy, err := legacyTables()
	if err != nil {
		return Forwarding{}, err
	}
	rules, err := readChains(ctx, func(c *nftables.Chain) bool {
		return c.Type == nftables.ChainTypeNAT || (c.Hooknum != nil && *c.Hooknum == *nftables.ChainHookForward)
	})
	if err != nil {
		return Forwarding{}, err
	}
	closes := func(b Blocker) bool { return b.drops == dropsAll }
	translates := func(c *nftables.Chain) bool {
		ofFamily := c.Table.Family == family || c.Table.Family == nftables.TableFamilyINet
		return ofFamily && c.Type == nftables.ChainTypeNAT && len(rules.rules[keyOf(c.Table, c.Name)]) > 0
	}
	return Forwarding{
		Closed:     slices.ContainsFunc(rules.blockers(Path{Forward: true, IPv6: ipv6}), closes),
		Translates: slices.ContainsFunc(rules.chains, translates) || slices.Contains(legacy, families[family]+" nat"),
	}, nil
}
