package apply

import (
	"maps"
	"runtime"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// announcements tells the host which VIPs to announce with gratuitous ARP or neighbor advertisements. It starts the
// announcements over when a VIP's desired.Role.Epoch changes, as it does at a takeover or because of a second master.
type announcements struct {
	host Host
	// epochs maps each announced VIP to its desired.Role.Epoch at the last call to set. It's nil before the first call.
	epochs map[arp.Target]time.Time
}

// stopUnwanted stops announcing the VIPs that d no longer lists. It doesn't start any new announcements.
func (a *announcements) stopUnwanted(d desired.State) {
	kept := a.continuing(d)
	first := a.epochs == nil
	someUnwanted := len(kept) < len(a.epochs)
	if first || someUnwanted {
		a.host.Announce(kept, false /* again */)
	}
}

// continuing returns the announcements in d that have already started.
func (a *announcements) continuing(d desired.State) map[arp.Target]arp.Schedule {
	kept := make(map[arp.Target]arp.Schedule, len(d.Announce))
	for target := range a.epochs {
		if schedule, stays := d.Announce[target]; stays {
			kept[target] = schedule
		}
	}
	return kept
}

// add starts announcing VIPs that were just added to the host. Clients are waiting, so it doesn't wait until the VIPs
// have been read back from the kernel.
func (a *announcements) add(d desired.State, added []netif.Address) {
	announced := a.continuing(d)
	for _, address := range added {
		target := arp.Target{Interface: address.Interface, Address: address.Prefix.Addr()}
		if schedule, wanted := d.Announce[target]; wanted {
			announced[target] = schedule
		}
	}
	a.host.Announce(announced, false /* again */)
	runtime.Gosched() // let the announcer run right away; see Applier.Set
}

// set announces the VIPs that d lists, except those that out says may be missing from the host. If any VIP's epoch has
// changed since the last call, all announcements start over.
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
