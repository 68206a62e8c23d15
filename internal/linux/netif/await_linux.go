package netif

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

const (
	// usableTimeout is longer than the kernel needs to finish an IPv6 address, even on a
	// busy machine.
	usableTimeout = 200 * time.Millisecond
	usablePoll    = 200 * time.Microsecond
)

// await waits for the local route of an IPv6 address. The kernel lists the address at once, but drops packets for it
// until a worker has added that route, sometimes milliseconds later. Without a carrier, the kernel does not add the
// route.
func (host) await(ctx context.Context, link Link, address netip.Addr) {
	if link.Running() || link.Loopback {
		awaitLocal(ctx, address)
	}
}

// await waits for the local routes of all IPv6 addresses on links that came up.
func (kernelLinks) await(ctx context.Context, raised []int) {
	list, _ := nldump.Addresses(nldump.AllInterfaces)
	var addresses []netip.Addr
	for _, a := range list {
		address := a.Prefix.Addr()
		if address.Is6() && slices.Contains(raised, a.Index) {
			addresses = append(addresses, address)
		}
	}
	awaitLocal(ctx, addresses...)
}

// awaitLocal returns when the kernel accepts packets for all addresses, or after
// usableTimeout.
func awaitLocal(ctx context.Context, addresses ...netip.Addr) {
	ctx, cancel := context.WithTimeout(ctx, usableTimeout)
	defer cancel()
	ticker := time.NewTicker(usablePoll)
	defer ticker.Stop()
	for _, address := range addresses {
		for !isLocal(address) {
			select {
			case <-ctx.Done():
				return // the next reading shows the result
			case <-ticker.C:
			}
		}
	}
}

// isLocal reports whether the kernel accepts packets for an address.
func isLocal(address netip.Addr) bool {
	routes, err := netlink.RouteGet(address.AsSlice())
	if err != nil {
		return false
	}
	return slices.ContainsFunc(routes, func(r netlink.Route) bool { return r.Type == unix.RTN_LOCAL })
}
