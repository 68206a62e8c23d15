package vrrp

import (
	"net/netip"
	"slices"
)

// SourceRule selects the interface address from which a router sends its adverts.
type SourceRule struct {
	// Virtual lists the VIPs, which cannot be the source of adverts. Owned lists the VIPs that this node always has. As
	// an exception, an owned address is used if the interface has no other address.
	Virtual, Owned []netip.Addr
	// Peers lists the addresses that receive the adverts. Empty means multicast.
	Peers []netip.Addr
	// Before is the previously chosen source address, which is kept unless another one is better.
	Before netip.Addr
}

// Choose picks the source address from own, the interface's addresses, which must be of one family and in the kernel's
// order. It prefers an address that is in Peers, then one in the same network as a peer, then the first one. Over IPv6,
// adverts to the multicast group or to link-local peers come from a link-local address. All other adverts come from an
// address that is not link-local. If no address fits, Choose returns ErrNoSource.
func (r *SourceRule) Choose(own []netip.Prefix) (netip.Addr, error) {
	source, err := r.choose(own)
	if err != nil {
		isOwned := func(a netip.Addr) bool { return slices.Contains(r.Owned, a) }
		owner := *r
		owner.Virtual = slices.DeleteFunc(slices.Clone(r.Virtual), isOwned)
		return owner.choose(own)
	}
	return source, nil
}

// choose implements Choose, except that it never falls back to an address in Owned.
func (r *SourceRule) choose(own []netip.Prefix) (netip.Addr, error) {
	var candidates, inPeerNetwork []netip.Addr
	listed := len(r.Peers) // the index of the first own address in Peers; len(r.Peers) if there is none
	for _, prefix := range own {
		a := prefix.Addr()
		if slices.Contains(r.Virtual, a) {
			continue
		}
		if i := slices.Index(r.Peers, a); i >= 0 {
			listed = min(listed, i)
		}
		scopeFits := a.IsLinkLocalUnicast() == r.linkLocal()
		if a.Is6() && !scopeFits {
			continue
		}
		candidates = append(candidates, a)
		if slices.ContainsFunc(r.Peers, prefix.Contains) {
			inPeerNetwork = append(inPeerNetwork, a)
		}
	}

	if listed < len(r.Peers) {
		return r.Peers[listed], nil
	}
	if len(inPeerNetwork) > 0 {
		candidates = inPeerNetwork
	}
	switch {
	case len(candidates) == 0:
		return netip.Addr{}, ErrNoSource
	case slices.Contains(candidates, r.Before):
		return r.Before, nil
	}
	return candidates[0], nil
}

// linkLocal reports whether IPv6 adverts need a link-local source, because they go to the multicast group or to
// link-local peers.
func (r *SourceRule) linkLocal() bool {
	return len(r.Peers) == 0 || r.Peers[0].IsLinkLocalUnicast()
}
