package netif

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"syscall"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// The first IPv4 address of a network on an interface is its primary address, and the source of the host's connections.
// If a network manager removes the host's own address and adds it again, a virtual address is first. A real server
// of DR has that address too, and so cannot answer the health checks. This file restores the order.

// ownNetworks has the IPv4 networks in which the host has had a primary address of its own. In any other network, an
// address behind ours may be the virtual address of another program.
type ownNetworks map[netip.Prefix]bool

// Ordered reports whether the kernel treats the address as either primary or secondary.
func (a Address) Ordered() bool { return a.Prefix.Addr().Is4() && !a.Prefix.IsSingleIP() }

// learn adds the networks of a reading.
func (own *ownNetworks) learn(held []heldAddress) {
	if *own == nil {
		*own = make(ownNetworks)
	}
	for i := range held {
		if h := &held[i]; h.Ordered() && !h.Ours && !h.secondary {
			(*own)[h.Prefix.Masked()] = true
		}
	}
}

// misplaced returns our addresses that come before the host's own. The secondary ones of a network are first, so that
// the kernel promotes only once.
func (own ownNetworks) misplaced(held []heldAddress) (all []heldAddress) {
	ahead := make(map[Address][]heldAddress) // by network, from our primary address on
	for _, h := range held {
		network := Address{h.Interface, h.Prefix.Masked()}
		ours := ahead[network]
		switch {
		case !own[network.Prefix]:
		case h.Ours && (!h.secondary || len(ours) > 0):
			ahead[network] = append(ours, h)
		case len(ours) > 0:
			all = slices.Concat(all, ours[1:], ours[:1])
			delete(ahead, network)
		}
	}
	return all
}

// restoreOrder moves the misplaced addresses behind the host's own. It fails only if it cannot read the result.
func (c *Change) restoreOrder(ctx context.Context) error {
	for _, held := range c.addresses.own.misplaced(c.table.held) {
		if c.failed[held.Address] != nil {
			continue
		}
		if err := c.moveToEnd(held); err != nil {
			c.orderErr = fmt.Errorf("this node sends from a virtual address, and cannot move %s behind its own: %w",
				held.Address, err)
			break
		}
		c.reordered = append(c.reordered, held.Address)
	}
	if len(c.reordered) == 0 {
		return nil
	}
	return c.read(ctx)
}

// moveToEnd removes an address and adds it again. In the meantime the interface has it as a /32, or the kernel would
// drop its packets, and delete the routes that have it as their source. If a step fails, the next Change removes
// that copy.
func (c *Change) moveToEnd(held heldAddress) (err error) {
	kernel := c.addresses.kernel
	undo, err := kernel.promote(held.Interface)
	if err != nil {
		return fmt.Errorf("%w%s",
			err, phrase.Remedy("on the host, run sysctl -w net.ipv4.conf.all.promote_secondaries=1"))
	}
	defer func() { err = errors.Join(err, undo()) }()

	link := c.table.links[held.Interface]
	tag := c.table.tag()
	single := held
	single.Prefix = netip.PrefixFrom(held.Prefix.Addr(), 32)
	err = kernel.add(link, single.Prefix, Attributes{}, tag)
	hadSingle := errors.Is(err, fs.ErrExist)
	if err != nil && !hadSingle {
		return err
	}

	if err := ignoreGone(kernel.remove(held), syscall.EADDRNOTAVAIL); err != nil {
		return err
	}
	if err := kernel.add(link, held.Prefix, c.table.attributes[held.Address], tag); err != nil {
		return err
	}
	if hadSingle {
		return nil
	}
	return ignoreGone(kernel.remove(single), syscall.EADDRNOTAVAIL)
}
