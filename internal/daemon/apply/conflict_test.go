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

func applied(
	f *conflicts[netif.Address], now time.Time, desired []netif.Address, result netif.AddressResult,
) []netif.Address {
	return f.applied(now, result.Added, heldAddress(desired, result))
}

func TestAnAddressThatHadToBeAddedAgainWasTaken(t *testing.T) {
	var f conflicts[netif.Address]
	desired := []netif.Address{configtest.VIP}
	if back := applied(&f, noon, desired, vipAdded()); len(back) != 0 {
		t.Errorf("the first time: %v counted as removed by others, want none", back)
	}
	if back := applied(&f, noon, desired, vipPresent()); len(back) != 0 {
		t.Errorf("nothing changed: %v counted as removed by others, want none", back)
	}
	if back := applied(&f, noon, desired, vipAdded()); !slices.Equal(back, desired) {
		t.Errorf("added again: %v counted as removed by others, want %v", back, configtest.VIP)
	}
	// If this node removed the address itself, adding it again does not count.
	applied(&f, noon, nil, netif.AddressResult{})
	if back := applied(&f, noon, desired, vipAdded()); len(back) != 0 {
		t.Errorf("after the role was lost: %v counted as removed by others, want none", back)
	}
	if got := f.counts(noon)[configtest.VIP]; got != 1 {
		t.Errorf("count = %d, want 1", got)
	}
	if got := f.counts(noon.Add(conflictMemory + 1)); len(got) != 0 {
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
		var f conflicts[netif.Address]
		applied(&f, noon, before.desired, before.result)
		if back := applied(&f, noon, desired, vipAdded()); len(back) != 0 {
			t.Errorf("%s before: %v counted as removed by others, want none", name, back)
		}
	}
}

func TestAFightIsSlowedDown(t *testing.T) {
	var f conflicts[netif.Address]
	desired := []netif.Address{configtest.VIP}
	applied(&f, noon, desired, vipAdded())
	now := noon
	for i := range 100 {
		now = now.Add(f.pause(now) + 10*time.Millisecond)
		applied(&f, now, desired, vipAdded())
		if i < maxQuickRepairs-1 && f.pause(now) != 0 {
			t.Fatalf("pause after %d removals = %v, want none", i+1, f.pause(now))
		}
	}
	if took := now.Sub(noon); took < 90*conflictPause {
		t.Errorf("100 removals were repaired within %v, want a pause of a second after each but the first %d",
			took, maxQuickRepairs)
	}
	if got := f.counts(now)[configtest.VIP]; got < maxQuickRepairs || got > maxQuickRepairs+2 {
		t.Errorf("count = %d, want about %d, which is the limit", got, maxQuickRepairs)
	}
	if got := f.pause(now.Add(conflictMemory)); got != 0 {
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
	var f conflicts[string]
	f.applied(noon, []string{rule}, heldRouting(desired, failed, nil))
	back := f.applied(noon, []string{route, rule}, heldRouting(desired, netif.RoutingResult{}, nil))
	if !slices.Equal(back, []string{rule}) {
		t.Errorf("restored %q, want only the rule: the route could not be added before", back)
	}
	back = f.applied(noon, []string{route}, heldRouting(netif.Routing{}, netif.RoutingResult{}, nil))
	if !slices.Equal(back, []string{route}) {
		t.Errorf("restored %q, want the route", back)
	}
	if back := f.applied(noon, []string{route, rule}, nil); len(back) != 0 {
		t.Errorf("restored %q, want none: they were not desired", back)
	}
}
