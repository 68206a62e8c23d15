package realserver

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// ForeignAddressError means that another program has put a VIP on this host.
type ForeignAddressError struct {
	Want Address
	Has  netif.PresentAddress

	removal string // how to remove Has
}

func (e *ForeignAddressError) Error() string {
	vip := e.Want.Prefix.Addr()
	return fmt.Sprintf("another program has already added %s to %s, as %s; nothing was changed%s",
		vip, e.Has.Interface, e.Has.Prefix,
		phrase.Remedyf("find that program and stop it, then: %s", cmp.Or(e.removal, "remove the address")))
}

// checkForeign returns an error for each VIP that another program added. If this host is also a node, it allows the
// VIPs that the director process added: the node keeps those on an interface and answers ARP for them while it's
// master, and removes them when it becomes a backup. The real server always keeps its own copy of the VIP on Loopback.
func checkForeign(state State, present []netif.PresentAddress) error {
	var errs []error
	seen := map[netif.Address]bool{}
	for _, want := range state.Addresses {
		for _, has := range present {
			isVIP := has.Prefix.Addr() == want.Prefix.Addr()
			byHaldir := has.Ours || byDirector(has)
			if !isVIP || byHaldir || seen[has.Address] {
				continue
			}
			seen[has.Address] = true
			removal := netif.HowToRemove(has.Address, present)
			errs = append(errs, &ForeignAddressError{Want: want, Has: has, removal: removal})
		}
	}
	return errors.Join(errs...)
}

// byDirector reports whether this host's director process added the address.
func byDirector(p netif.PresentAddress) bool { return p.Proto == netif.Protocol && !p.Ours }
