package realserver

import (
	"cmp"
	"context"
	"math/bits"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// This file handles a host that's about to enter a pool, or has just left one.

// Missing returns the addresses that every service would have to list to make the host a real server. It returns none
// if the host is a node or is already listed. It doesn't choose between several pools either, because a host that has a
// VIP can no longer be a client of it, as a web server is of its database.
func (c Cluster) Missing(host Host) (addresses []netip.Addr) {
	if c.Directs || c.lists(host) || !c.hasOnePool() {
		return nil
	}
	for _, service := range c.Services {
		for _, m := range host.likelyListing(service, c.VIPs) {
			if !slices.Contains(addresses, m.server.Addr()) {
				addresses = append(addresses, m.server.Addr())
			}
		}
	}
	return addresses
}

// lists reports whether any service lists the host.
func (c Cluster) lists(host Host) bool {
	return slices.ContainsFunc(c.Services, func(s Service) bool { return len(host.listing(s)) > 0 })
}

// hasOnePool reports whether all services of an IP family have the same servers.
func (c Cluster) hasOnePool() bool {
	pools := map[bool][]netip.Addr{} // by whether the listener is IPv4
	for _, service := range c.Services {
		pool := slicesx.Map(service.Real, netip.AddrPort.Addr)
		slices.SortFunc(pool, netip.Addr.Compare)
		pool = slices.Compact(pool)
		is4 := service.Listen.Addr().Is4()
		if earlier, seen := pools[is4]; seen && !slices.Equal(pool, earlier) {
			return false
		}
		pools[is4] = pool
	}
	return true
}

// listing returns the entries of the service's pool that name this host.
func (h Host) listing(service Service) (all []member) {
	for _, server := range service.Real {
		for _, a := range h.Addresses {
			if a.Address == server.Addr() && !a.Address.IsLoopback() { // every host has 127.0.0.1
				all = append(all, member{server, a.Interface})
			}
		}
	}
	return all
}

// member is this host's entry in a pool, and the interface that has its address.
type member struct {
	server netip.AddrPort
	ifname string
}

// likelyListing returns the entry that this host would have in the service's pool: the address that has the longest
// prefix in common with one of the servers, and that server's port. It's empty if the host has no suitable address.
func (h Host) likelyListing(service Service, vips []netip.Addr) []member {
	var candidates []member
	closeness := map[member]int{}
	for _, a := range h.Addresses {
		if !a.Address.IsGlobalUnicast() || slices.Contains(vips, a.Address) || Owns(a.Interface) {
			continue
		}
		for _, server := range service.Real {
			if server.Addr().IsLoopback() || server.Addr().Is4() != a.Address.Is4() {
				continue
			}
			m := member{netip.AddrPortFrom(a.Address, server.Port()), a.Interface}
			candidates = append(candidates, m)
			closeness[m] = max(closeness[m], commonBits(a.Address, server.Addr()))
		}
	}
	if len(candidates) == 0 {
		return nil
	}
	return []member{slices.MaxFunc(candidates, func(a, b member) int { return cmp.Compare(closeness[a], closeness[b]) })}
}

// commonBits returns the length of the longest prefix that contains both addresses, as IPv6 addresses.
func commonBits(a, b netip.Addr) int {
	x, y := a.As16(), b.As16()
	for i := range x {
		if x[i] != y[i] {
			return 8*i + bits.LeadingZeros8(x[i]^y[i])
		}
	}
	return 8 * len(x)
}

// hasSessions reports whether clients of the service are still connected to one of its VIPs on this host.
func (h Host) hasSessions(service Service) bool {
	return slices.ContainsFunc(h.Sessions, func(local netip.AddrPort) bool {
		isVIP := local.Addr() == service.Listen.Addr() || slices.Contains(service.VIPs, local.Addr())
		return isVIP && (service.Listen.Port() == 0 || local.Port() == service.Listen.Port())
	})
}

// Desired is like the function [Desired], but fills in Host.Sessions from the kernel if a VIP is about to be removed.
func (r *Runner) Desired(ctx context.Context, cluster Cluster, host Host) (State, error) {
	state, stateErr := Desired(cluster, host)
	present, err := r.kernel().ReadAddresses(ctx)
	if err != nil {
		return State{}, err
	}
	isUnwanted := func(p netif.PresentAddress) bool {
		return p.Ours && !slices.ContainsFunc(state.Addresses, func(a Address) bool { return a.Address == p.Address })
	}
	leaving := slicesx.Map(slicesx.Filter(present, isUnwanted), func(p netif.PresentAddress) netip.Addr {
		return p.Prefix.Addr()
	})
	if len(leaving) == 0 { // listing the connections of a busy server is slow
		return state, stateErr
	}

	open, err := r.kernel().Connections(ctx)
	if err != nil {
		r.log().Warn("cannot count connections; not waiting for their end", "error", err)
		return state, stateErr
	}
	for _, c := range open {
		// A program on this host only reaches its own server while the VIP is here, so waiting for it might never end.
		isLocal := slices.ContainsFunc(host.Addresses, func(a HostAddress) bool { return a.Address == c.Remote.Addr() })
		if !isLocal && slices.Contains(leaving, c.Local.Addr()) && !slices.Contains(host.Sessions, c.Local) {
			host.Sessions = append(host.Sessions, c.Local)
		}
	}
	return Desired(cluster, host)
}
