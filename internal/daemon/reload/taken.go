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

// Network lets a reload find out which hosts answer for an address. See apply.Host for the methods.
type Network interface {
	Links(context.Context) ([]netif.Link, error)
	Addresses(context.Context) ([]netif.PresentAddress, error)
	Claimants(context.Context, string, []netip.Addr, time.Duration) (map[netip.Addr]string, error)
}

// Taken is a VIP that a reload would add to the [[vrrp]] block Block, but that another host (the one with the address
// MAC) already answers for.
type Taken struct {
	Block   string
	Address netip.Addr
	MAC     string

	extra      bool  // the VIP comes from the "also" setting, so adverts don't list it
	advertised bool  // the VIP is listed in an advert that its virtual router would accept
	mismatch   error // why the router would ignore the last advert that listed the VIP
}

// FindTaken asks the network about each VIP that next has and running doesn't, and returns the ones that another host
// already answers for. It skips VIPs that a cloud moves, and treats a VIP as free if the query fails.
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

// answered returns the candidates that some host answers for on the given interface, with their MAC filled in. It
// ignores any host that also answers for one of this node's own addresses, because some cloud networks answer for every
// address.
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

// judgeTaken decides what to do about new VIPs that another host already answers for. That's fine if the host may be
// another node, or is the master of the VIP's virtual router. For each remaining VIP, it returns an error if there are
// other nodes and all of them are sending status messages, so the host can't be one of them. Otherwise it only returns
// a warning.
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

// refusal returns the error that refuses the config next because another host has this VIP.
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

// otherNodeMayHave reports whether address might belong to a live node that runs a different config than this one.
// That's the case if the node already runs next, lists the address among its VIPs, or doesn't list all of its VIPs.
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
