// Package fwmark makes nftables set firewall marks on packets to VIPs, so that a single IPVS service receives them all.
// It replaces one nftables table of each family in one transaction, and changes no other table.
package fwmark

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Rule marks the packets of a protocol to addresses and ports.
type Rule struct {
	Mark     uint32 `json:"Mark"`     // not zero
	Protocol uint8  `json:"Protocol"` // IP protocol number
	// FromPort and ToPort are inclusive.
	FromPort  uint16 `json:"FromPort"`
	ToPort    uint16 `json:"ToPort"`
	Addresses []Span `json:"Addresses"`
	// Own selects the unmarked packets that this host sends to itself, instead of those that arrive. Such a rule is
	// never stored.
	Own bool `json:"-"`
}

// Span is an inclusive range of addresses of one family.
type Span struct {
	From netip.Addr `json:"From"`
	To   netip.Addr `json:"To"`
}

// ofFamily returns the rules with only their IPv6 or only their IPv4 addresses.
func ofFamily(rules []Rule, ipv6 bool) []Rule {
	var out []Rule
	for _, r := range rules {
		r.Addresses = slicesx.Filter(r.Addresses, func(s Span) bool { return s.From.Is6() == ipv6 })
		if len(r.Addresses) > 0 {
			out = append(out, r)
		}
	}
	return out
}

// canonical sorts rules of one family. It joins rules that differ only in their addresses, and
// adjacent or overlapping spans, because the kernel rejects sets with overlaps.
func canonical(rules []Rule) []Rule {
	joined := make(map[string]Rule)
	for _, r := range rules {
		name := r.setName()
		r.Addresses = append(joined[name].Addresses, r.Addresses...)
		joined[name] = r
	}
	out := slices.SortedFunc(maps.Values(joined), func(a, b Rule) int {
		return cmp.Or(
			cmp.Compare(a.Mark, b.Mark),
			cmp.Compare(a.Protocol, b.Protocol),
			cmp.Compare(a.FromPort, b.FromPort),
			cmp.Compare(a.ToPort, b.ToPort),
		)
	})
	for i := range out {
		out[i].Addresses = merged(out[i].Addresses)
	}
	return out
}

// merged returns the spans in ascending order, and joins those that overlap or are adjacent.
func merged(spans []Span) []Span {
	byStart := func(a, b Span) int { return a.From.Compare(b.From) }
	spans = slices.SortedFunc(slices.Values(spans), byStart)
	var out []Span
	for _, s := range spans {
		if len(out) == 0 {
			out = append(out, s)
			continue
		}
		last := &out[len(out)-1]
		hasGap := last.To.Next().Less(s.From)
		if hasGap {
			out = append(out, s)
		} else if last.To.Less(s.To) {
			last.To = s.To
		}
	}
	return out
}

// setName returns the name of the set with the addresses of a rule.
func (r Rule) setName() string {
	return fmt.Sprintf("mark-%d-%d-%d-%d", r.Mark, r.Protocol, r.FromPort, r.ToPort)
}
