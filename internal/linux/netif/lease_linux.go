package netif

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// LeaseTime is how long the kernel keeps a route from LeaseLocal.
const LeaseTime = 20 * time.Second

// loopbackIndex is the index of lo in every network namespace.
const loopbackIndex = 1

// leaseHolder is the loopback address that carries the leases for IPv4.
var leaseHolder = netip.AddrFrom4([4]byte{127, 'h', 'a', 'l'})

// LeaseLocal makes the host accept packets for an address as LocalRoute does, but only for LeaseTime, so that nothing
// has to clean up if haldir is killed. Call it again to renew the lease.
//
// For IPv6, it sets the expiry of that same route. An IPv4 route can't expire, but an address can, and the kernel adds
// a local route for the peer of an address on lo. The LocalRoute has to be removed in that case.
func LeaseLocal(a netip.Addr) error {
	seconds := uint32(LeaseTime / time.Second)
	kind, body := unix.RTM_NEWROUTE, expiringRoute(LocalRoute(a), seconds)
	if a.Is4() {
		// The kernel refuses a second address with another scope, and the host accepts these packets anyway.
		onLoopback, _ := nldump.Addresses(loopbackIndex) // without the list, the lease is worth a try
		if slices.ContainsFunc(onLoopback, func(held nldump.Address) bool { return held.Prefix.Addr() == a }) {
			return nil
		}
		lifetimes := nl.IfaCacheInfo{Valid: seconds, Prefered: seconds}
		kind, body = unix.RTM_NEWADDR, appendAttribute(leaseBody(a), unix.IFA_CACHEINFO, lifetimes.Serialize())
	}
	if err := (host{}).change(kind, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, body); err != nil {
		return fmt.Errorf("leasing the local route for %s: %w", a, err)
	}
	return nil
}

// EndLeases removes the IPv4 leases of all addresses except those in keep. An IPv6 lease ends with its route.
func EndLeases(ctx context.Context, keep []netip.Addr) error {
	ending, err := nldump.AddressMessages(ctx, loopbackIndex, func(body []byte) (netip.Addr, bool) {
		held, ok := decodeAddress(body)
		isLease := ok && held.Prefix.Addr() == leaseHolder && held.peer.IsValid()
		return held.peer.Addr(), isLease && !slices.Contains(keep, held.peer.Addr())
	})
	if err != nil {
		return fmt.Errorf("listing the leased local routes: %w", err)
	}
	for _, a := range ending {
		err := (host{}).change(unix.RTM_DELADDR, 0, leaseBody(a))
		if err := ignoreGone(err, unix.EADDRNOTAVAIL); err != nil {
			return fmt.Errorf("removing the leased local route for %s: %w", a, err)
		}
	}
	return nil
}

// leaseBody returns the body of a message about the IPv4 lease for peer.
func leaseBody(peer netip.Addr) []byte {
	body := []byte{unix.AF_INET, byte(peer.BitLen()), 0, unix.RT_SCOPE_HOST}
	body = binary.NativeEndian.AppendUint32(body, loopbackIndex)
	body = appendAttribute(body, unix.IFA_LOCAL, leaseHolder.AsSlice())
	return appendAttribute(body, unix.IFA_ADDRESS, peer.AsSlice())
}

// expiringRoute returns the body of the RTM_NEWROUTE for an IPv6 LocalRoute. The netlink library can't set an expiry.
func expiringRoute(r VirtualRoute, seconds uint32) []byte {
	header := nl.RtMsg{RtMsg: unix.RtMsg{
		Family:   unix.AF_INET6,
		Dst_len:  uint8(r.Destination.Bits()),
		Table:    uint8(r.Table),
		Protocol: RouteProtocol,
		Scope:    unix.RT_SCOPE_HOST,
		Type:     unix.RTN_LOCAL,
	}}
	body := slices.Clone(header.Serialize())
	body = appendAttribute(body, unix.RTA_DST, r.Destination.Addr().AsSlice())
	body = appendAttribute(body, unix.RTA_OIF, nl.Uint32Attr(loopbackIndex))
	body = appendAttribute(body, unix.RTA_PRIORITY, nl.Uint32Attr(uint32(r.Metric)))
	return appendAttribute(body, unix.RTA_EXPIRES, nl.Uint32Attr(seconds))
}
