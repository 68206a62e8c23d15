package netif

import (
	"context"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/util/nldump"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// complete returns a list that no concurrent change interrupted.
func complete[T any](ctx context.Context, list func() ([]T, error)) ([]T, error) {
	all, err := nldump.Whole(ctx, list)
	return all, explain(err)
}

// Links reads all interfaces of this network namespace, ordered by index.
func Links(ctx context.Context) ([]Link, error) { return linksBy(ctx, &netlink.Handle{}) }

func linksBy(ctx context.Context, handle *netlink.Handle) ([]Link, error) {
	list, err := complete(ctx, handle.LinkList)
	if err != nil {
		return nil, fmt.Errorf("listing interfaces: %w", err)
	}
	links := slicesx.Map(list, linkOf)
	slices.SortFunc(links, func(a, b Link) int { return a.Index - b.Index })
	return links, nil
}

// virtual reports whether haldir added a link.
func virtual(l netlink.Link) bool {
	if dummy, ok := l.(*netlink.Dummy); ok {
		return dummy.Group == virtualGroup
	}
	m, ok := l.(*netlink.Macvlan)
	return ok && m.Group == virtualGroup && m.Mode == netlink.MACVLAN_MODE_BRIDGE
}

func linkOf(l netlink.Link) Link {
	const carrier = unix.IFF_LOWER_UP | unix.IFF_RUNNING
	attrs := l.Attrs()
	return Link{
		Name:     attrs.Name,
		Index:    attrs.Index,
		Up:       attrs.RawFlags&unix.IFF_UP != 0,
		Carrier:  attrs.RawFlags&carrier == carrier,
		Loopback: attrs.RawFlags&unix.IFF_LOOPBACK != 0,
		NoARP:    attrs.RawFlags&unix.IFF_NOARP != 0,
		MAC:      attrs.HardwareAddr,
		MTU:      attrs.MTU,
		Master:   attrs.MasterIndex,
		Parent:   attrs.ParentIndex,
		Type:     l.Type(),
		Virtual:  virtual(l),
	}
}

// KernelName returns the name of the interface with the alternative name ifname (`ip link
// property add altname`), or ifname if there is none.
func KernelName(ifname string) string {
	link, err := netlink.LinkByName(ifname)
	if err != nil {
		return ifname
	}
	return link.Attrs().Name
}
