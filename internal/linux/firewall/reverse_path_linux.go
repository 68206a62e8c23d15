package firewall

import (
	"bytes"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

// StrictFilters returns the chains that are sure to drop a client's packet unless the route back to the client uses the
// interface on which it arrived. It leaves out a chain in which an earlier rule may make an exception.
func (r Rules) StrictFilters() (all []StrictFilter) {
	for _, c := range r.chains {
		if c.Hooknum == nil || *c.Hooknum != *nftables.ChainHookPrerouting {
			continue
		}
		for _, rule := range r.rules[keyOf(c.Table, c.Name)] {
			if r.mayExemptClients(c.Table, rule) {
				break
			}
			for _, family := range []nftables.TableFamily{nftables.TableFamilyIPv4, nftables.TableFamilyIPv6} {
				inTable := c.Table.Family == family || c.Table.Family == nftables.TableFamilyINet
				if inTable && dropsWithoutReversePath(rule, family) {
					chain := Blocker{Program: r.manager(c), Family: families[c.Table.Family], Table: c.Table.Name, Name: c.Name}
					all = append(all, StrictFilter{Chain: chain, IPv6: family == nftables.TableFamilyIPv6})
				}
			}
		}
	}
	return all
}

// mayExemptClients reports whether a rule may keep some new TCP connections from reaching the next rule, other than by
// dropping them.
func (r Rules) mayExemptClients(table *nftables.Table, rule []expr.Any) bool {
	if r.forOthers(table, rule, service{protocol: []byte{rawip.TCP}}) {
		return false
	}
	selects := dependsOnInterface(rule) || slices.ContainsFunc(rule, loadsPort) ||
		dependsOn(rule, source4At, source6At) || dependsOn(rule, destination4At, destination6At)
	return slices.ContainsFunc(rule, func(e expr.Any) bool {
		switch e := e.(type) {
		case *expr.Verdict:
			return e.Kind == expr.VerdictJump || e.Kind == expr.VerdictGoto || (selects && e.Kind != expr.VerdictDrop)
		case *expr.Lookup:
			return e.IsDestRegSet // it may be a map of verdicts
		}
		return false
	})
}

// The flags of the rpfilter extension of iptables.
const (
	rpfilterLoose  = 1 << 0
	rpfilterInvert = 1 << 3
)

// dropsWithoutReversePath reports whether a rule drops all packets of an IP family that fail a strict reverse path
// test.
func dropsWithoutReversePath(rule []expr.Any, family nftables.TableFamily) bool {
	tests, drops := false, false
	var previous expr.Any
	for _, e := range rule {
		switch e := e.(type) {
		case *expr.Counter, *expr.Log, *expr.Meta, *expr.Fib: // the comparison that follows decides
		case *expr.Cmp:
			fib, _ := previous.(*expr.Fib)
			meta, _ := previous.(*expr.Meta)
			isZero := len(bytes.Trim(e.Data, "\x00")) == 0
			strict := fib != nil && fib.FlagSADDR && fib.FlagIIF && fib.ResultOIF && isZero
			ofFamily := meta != nil && meta.Key == unix.NFT_META_NFPROTO && bytes.Equal(e.Data, []byte{byte(family)})
			if e.Op != expr.CmpOpEq || (!strict && !ofFamily) {
				return false
			}
			tests = tests || strict
		case *expr.Match:
			info, _ := e.Info.(*xt.Unknown)
			isFilter := e.Name == "rpfilter" && info != nil && len(*info) > 0
			if !isFilter || (*info)[0]&(rpfilterLoose|rpfilterInvert) != rpfilterInvert {
				return false
			}
			tests = true
		case *expr.Verdict:
			drops = e.Kind == expr.VerdictDrop
		default:
			return false
		}
		previous = e
	}
	return tests && drops
}
