package reload

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/splitbrain"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Network finds the hosts that have addresses. apply.Host describes the methods.
type Network interface {
	Links(context.Context) ([]netif.Link, error)
	Addresses(context.Context) ([]netif.PresentAddress, error)
	Claimants(context.Context, string, []netip.Addr, time.Duration) (map[netip.Addr]string, error)
}

// Taken is a new virtual address for which another host answers.
type Taken struct {
	Block   string
	Address netip.Addr
	MAC     string

	extra      bool  // it is in the key also, so no advert lists it
	advertised bool  // a master of its router lists it
	mismatch   error // why the last advert that lists it does not count
}

// FindTaken asks the network for the virtual addresses that a configuration adds. It finds none where it cannot ask.
func FindTaken(ctx context.Context, network Network, running, next *config.Config) (all []Taken) {
	old := make(map[netip.Addr]bool)
	for _, vip := range running.VIPs() {
		old[vip] = true
	}
	links, _ := network.Links(ctx)
	dummies := make(map[string]bool)
	for _, link := range links {
		dummies[link.Name] = link.Dummy()
	}
	added := make(map[string][]Taken) // by interface
	for _, block := range next.VRRP {
		for i, placed := range block.Placed() {
			vip, ifname := placed.Prefix.Addr(), placed.Interface
			if !old[vip] && block.RunsHere() && block.Move == nil {
				extra := i >= len(block.Addresses)
				if extra && dummies[ifname] { // its clients arrive on the block's own interface
					ifname = block.Interface
				}
				added[ifname] = append(added[ifname], Taken{Block: block.Name, Address: vip, extra: extra})
			}
		}
	}
	for ifname, candidates := range added {
		all = append(all, answered(ctx, network, ifname, candidates)...)
	}
	slices.SortFunc(all, func(a, b Taken) int { return a.Address.Compare(b.Address) })
	return all
}

// answered returns the candidates for which a host on an interface answers. It ignores a station that also answers for
// an address of this host, as the networks of some clouds do for every address.
func answered(ctx context.Context, network Network, ifname string, candidates []Taken) (all []Taken) {
	addresses := slicesx.Map(candidates, func(t Taken) netip.Addr { return t.Address })
	macs, _ := network.Claimants(ctx, ifname, addresses, splitbrain.MaxQueryTimeout)
	if len(macs) == 0 {
		return nil
	}
	present, _ := network.Addresses(ctx)
	var own []netip.Addr
	for _, p := range present {
		if p.Interface == ifname && !slices.Contains(addresses, p.Prefix.Addr()) {
			own = append(own, p.Prefix.Addr())
		}
	}
	proxies, _ := network.Claimants(ctx, ifname, own, splitbrain.MaxQueryTimeout)
	isProxy := make(map[string]bool)
	for _, mac := range proxies {
		isProxy[mac] = true
	}
	for _, t := range candidates {
		t.MAC = macs[t.Address]
		if t.MAC != "" && !isProxy[t.MAC] {
			all = append(all, t)
		}
	}
	return all
}

// judgeTaken returns an error for each address whose holder is sure to be neither a node nor the master of its router,
// and a warning for each one whose holder might be a node that sends no messages.
func judgeTaken(ctx context.Context, hear HearAdverts, next Candidate) (errs config.Diagnostics, warnings []string) {
	ofNoNode := func(t Taken) bool { return !otherNodeMayHave(next.Inputs, next.Config, t.Address) }
	all := withoutJoined(ctx, hear, slicesx.Filter(next.Taken, ofNoNode), next)
	if len(all) == 0 {
		return nil, nil
	}
	facts := next.Inputs.Facts()
	allHeard := len(facts.Nodes) > 1 && !slices.ContainsFunc(facts.Nodes, facts.Silent)
	for _, t := range all {
		if allHeard {
			errs = append(errs, t.refusal(next.Config))
		} else {
			warnings = append(warnings,
				fmt.Sprintf("the host %s has %s: unless it is a node, it loses its clients", t.MAC, t.Address))
		}
	}
	return errs, warnings
}

func (t Taken) refusal(next *config.Config) config.Diagnostic {
	found := config.Diagnostic{
		Path:    fmt.Sprintf("vrrp %q addresses", t.Block),
		Message: fmt.Sprintf("the host %s has %s, and would lose its clients", t.MAC, t.Address),
		Legal:   "a free address; or first remove it from that host; a restart of haldir would take it anyway",
	}
	if t.mismatch != nil {
		found.Message = fmt.Sprintf("the host %s has %s, and both would be master: %v", t.MAC, t.Address, t.mismatch)
		found.Legal = "a free address; or the VRRP settings of that host, to join its virtual router"
	}
	if len(next.Files) > 0 {
		found.File = next.Files[0]
	}
	return found
}

// otherNodeMayHave reports whether another node has an address in its configuration, or has too many to list them.
func otherNodeMayHave(p eligibility.Inputs, next *config.Config, address netip.Addr) bool {
	for _, other := range p.Peers {
		differs := other.ConfigDigest != p.Config.Digest()
		unlisted := len(other.Addresses) == 0 || other.Partial
		mayHave := other.ConfigDigest == next.Digest() || unlisted || slices.Contains(other.Addresses, address)
		if !other.Silent(p.Now) && differs && mayHave {
			return true
		}
	}
	return false
}
