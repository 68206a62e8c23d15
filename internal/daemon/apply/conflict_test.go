package apply

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

// vipPresent returns the result of an application that found the virtual address on the host.
func vipPresent() netif.AddressResult {
	present := netif.PresentAddress{Address: configtest.VIP, Ours: true}
	return netif.AddressResult{Present: []netif.PresentAddress{present}}
}

// vipAdded returns the result of an application that had to add the virtual address.
func vipAdded() netif.AddressResult {
	r := vipPresent()
	r.Added = []netif.Address{configtest.VIP}
	return r
}

// noteAddresses records the result of an application, and returns the addresses that count as restored.
func noteAddresses(
	c *conflicts[netif.Address], now time.Time, desired []netif.Address, result netif.AddressResult,
) []netif.Address {
	return c.applied(now, result.Added, heldAddress(desired, result))
}

func TestAnAddressThatHadToBeAddedAgainWasTaken(t *testing.T) {
	var c conflicts[netif.Address]
	desired := []netif.Address{configtest.VIP}
	restored := noteAddresses(&c, noon, desired, vipAdded())
	if len(restored) != 0 {
		t.Errorf("the first time: %v counted as removed by others, want none", restored)
	}
	restored = noteAddresses(&c, noon, desired, vipPresent())
	if len(restored) != 0 {
		t.Errorf("nothing changed: %v counted as removed by others, want none", restored)
	}
	restored = noteAddresses(&c, noon, desired, vipAdded())
	if !slices.Equal(restored, desired) {
		t.Errorf("added again: %v counted as removed by others, want %v", restored, configtest.VIP)
	}
	// If this node removed the address itself, adding it again does not count.
	noteAddresses(&c, noon, nil, netif.AddressResult{})
	restored = noteAddresses(&c, noon, desired, vipAdded())
	if len(restored) != 0 {
		t.Errorf("after the role was lost: %v counted as removed by others, want none", restored)
	}
	if got := c.counts(noon)[configtest.VIP]; got != 1 {
		t.Errorf("count = %d, want 1", got)
	}
	forgottenAt := noon.Add(conflictMemory + time.Nanosecond)
	if got := c.counts(forgottenAt); len(got) != 0 {
		t.Errorf("counts after a minute = %v, want none", got)
	}
}

// Another program can only have removed an address that was desired before, and present.
func TestAnAddressThatWasNotHeldIsNotPutBack(t *testing.T) {
	desired := []netif.Address{configtest.VIP}
	tests := map[string]struct {
		desired []netif.Address
		result  netif.AddressResult
	}{
		"somebody else's":    {nil, vipPresent()},
		"could not be added": {desired, netif.AddressResult{}},
	}
	for name, before := range tests {
		var c conflicts[netif.Address]
		noteAddresses(&c, noon, before.desired, before.result)
		if restored := noteAddresses(&c, noon, desired, vipAdded()); len(restored) != 0 {
			t.Errorf("%s before: %v counted as removed by others, want none", name, restored)
		}
	}
}

func TestAFightIsSlowedDown(t *testing.T) {
	var c conflicts[netif.Address]
	desired := []netif.Address{configtest.VIP}
	noteAddresses(&c, noon, desired, vipAdded())
	now := noon
	for i := range 100 {
		untilRepair := c.pause(now) + 10*time.Millisecond
		now = now.Add(untilRepair)
		noteAddresses(&c, now, desired, vipAdded())
		removals := i + 1
		if removals < maxQuickRepairs && c.pause(now) != 0 {
			t.Fatalf("pause after %d removals = %v, want none", removals, c.pause(now))
		}
	}
	if took := now.Sub(noon); took < 90*conflictPause {
		t.Errorf("100 removals were repaired within %v, want a pause of a second after each but the first %d",
			took, maxQuickRepairs)
	}
	if got := c.counts(now)[configtest.VIP]; got < maxQuickRepairs || got > maxQuickRepairs+2 {
		t.Errorf("count = %d, want about %d, which is the limit", got, maxQuickRepairs)
	}
	if got := c.pause(now.Add(conflictMemory)); got != 0 {
		t.Errorf("pause after a quiet minute = %v, want none", got)
	}
}

func TestRoutingThatHadToBeAddedAgainWasRemoved(t *testing.T) {
	desired := netif.Routing{
		Routes: []netif.VirtualRoute{{Destination: netip.MustParsePrefix("0.0.0.0/0"), Table: 100}},
		Rules:  []netif.VirtualRule{{From: netip.MustParsePrefix("192.0.2.100/32"), Table: 100, Priority: 1000}},
	}
	const route, rule = "route default table 100", "rule from 192.0.2.100/32 lookup 100 priority 1000"
	failed := netif.RoutingResult{Failed: []*netif.ChangeError{{What: route}}}
	holdsRule := heldRouting(desired, failed, nil)
	holdsBoth := heldRouting(desired, netif.RoutingResult{}, nil)
	holdsNothing := heldRouting(netif.Routing{}, netif.RoutingResult{}, nil)

	var c conflicts[string]
	c.applied(noon, []string{rule}, holdsRule)
	restored := c.applied(noon, []string{route, rule}, holdsBoth)
	if !slices.Equal(restored, []string{rule}) {
		t.Errorf("restored %q, want only the rule: the route could not be added before", restored)
	}
	restored = c.applied(noon, []string{route}, holdsNothing)
	if !slices.Equal(restored, []string{route}) {
		t.Errorf("restored %q, want the route", restored)
	}
	if restored := c.applied(noon, []string{route, rule}, nil); len(restored) != 0 {
		t.Errorf("restored %q, want none: they were not desired", restored)
	}
}
