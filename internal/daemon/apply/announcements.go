package apply

import (
	"maps"
	"runtime"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// announcements announces addresses, and remembers when this node became master for each address.
type announcements struct {
	host Host
	// epochs maps each announced address to the start of its mastership. It is nil before the first call of set.
	epochs map[arp.Target]time.Time
}

// stopUnwanted stops the announcements that are no longer desired. It starts none.
func (a *announcements) stopUnwanted(d desired.State) {
	kept := a.continuing(d)
	first := a.epochs == nil
	someUnwanted := len(kept) < len(a.epochs)
	if first || someUnwanted {
		a.host.Announce(kept, false /* again */)
	}
}

// continuing returns the desired announcements that have started already.
func (a *announcements) continuing(d desired.State) map[arp.Target]arp.Schedule {
	kept := make(map[arp.Target]arp.Schedule, len(d.Announce))
	for target := range a.epochs {
		if schedule, stays := d.Announce[target]; stays {
			kept[target] = schedule
		}
	}
	return kept
}

// add announces newly added addresses before they are read back, because clients are waiting.
func (a *announcements) add(d desired.State, added []netif.Address) {
	announced := a.continuing(d)
	for _, address := range added {
		target := arp.Target{Interface: address.Interface, Address: address.Prefix.Addr()}
		if schedule, wanted := d.Announce[target]; wanted {
			announced[target] = schedule
		}
	}
	a.host.Announce(announced, false /* again */)
	runtime.Gosched() // as in Applier.Set
}

// set announces the addresses that the host has. If this node has become master again, the announcements start over.
func (a *announcements) set(d desired.State, out *Outcome) {
	announced := d.Announce
	epochs := d.Epochs
	unknown := out.AddressErr != nil || out.LinkErr != nil // it is unknown which addresses the host has
	someFailed := len(out.Addresses.Failed) > 0 || len(out.Links.Failed) > 0
	if unknown || someFailed {
		announced = maps.Clone(announced)
		epochs = maps.Clone(epochs)
		mayBeMissing := func(t arp.Target) bool { return unknown || out.failedFor(t) }
		maps.DeleteFunc(announced, func(t arp.Target, _ arp.Schedule) bool { return mayBeMissing(t) })
		maps.DeleteFunc(epochs, func(t arp.Target, _ time.Time) bool { return mayBeMissing(t) })
	}
	again := false
	for target, epoch := range epochs {
		if before, known := a.epochs[target]; known && !before.Equal(epoch) {
			again = true
		}
	}
	a.epochs = epochs
	a.host.Announce(announced, again)
}
