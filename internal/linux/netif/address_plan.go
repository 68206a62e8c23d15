package netif

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

var (
	errNotUnicast = errors.New("not a unicast address with a prefix length")
	// errExcluded refuses an address on an excluded interface, because a later call would not remove it.
	errExcluded = errors.New("the interface is reserved for another use")
)

// addressPlan is the difference between the desired and the actual addresses.
type addressPlan struct {
	add    []Address
	remove []heldAddress  // secondary addresses first
	failed []*ChangeError // desired, but impossible now
}

// planAddresses compares the desired and the actual addresses. The plan removes only our own addresses. If another
// program added a desired address, the plan keeps it.
func planAddresses(desired []Address, actual addressTable) addressPlan {
	var plan addressPlan
	present := make(map[Address]int, len(actual.held)) // indexes of actual.held
	for i := range actual.held {
		h := &actual.held[i]
		pointToPoint := h.peer.IsValid()
		if !pointToPoint {
			present[h.Address] = i
		}
	}

	wanted := make([]bool, len(actual.held)) // wanted[i] is true if actual.held[i] stays
	for _, want := range sortedSet(desired) {
		i, exists := present[want]
		if exists {
			wanted[i] = true
		}
		link, linkExists := actual.links[want.Interface]
		switch {
		case !want.Prefix.IsValid() || !isUnicast(want.Prefix.Addr()):
			plan.failed = append(plan.failed, NewAddressError(want, Adding, errNotUnicast))
		case !linkExists:
			plan.failed = append(plan.failed, NewAddressError(want, Adding, ErrNoInterface))
		case actual.excludes(want.Interface):
			plan.failed = append(plan.failed, NewAddressError(want, Adding, errExcluded))
		case !exists:
			plan.add = append(plan.add, want)
		case actual.held[i].needsReplacing(actual.attributes[want], link):
			wanted[i] = false
			plan.add = append(plan.add, want)
		}
	}

	for _, secondary := range []bool{true, false} { // secondary addresses first
		for i := range actual.held {
			held := &actual.held[i]
			surplus := held.Ours && !wanted[i]
			if surplus && held.secondary == secondary {
				plan.remove = append(plan.remove, *held)
			}
		}
	}
	return plan
}

// isUnicast reports whether an interface can have the address.
func isUnicast(addr netip.Addr) bool {
	return !addr.Is4In6() && !addr.IsUnspecified() && !addr.IsMulticast()
}

// needsReplacing reports whether the address is ours and lacks the desired attributes.
func (h heldAddress) needsReplacing(want Attributes, link Link) bool {
	return h.Ours && !h.attributes.satisfy(want, link)
}

// satisfy reports whether the attributes of an existing address are the desired ones.
func (a Attributes) satisfy(want Attributes, link Link) bool {
	if a.Label != "" { // IPv6 has none
		want.Label = cmp.Or(want.Label, link.Name) // the default of the kernel
	}
	if a.NoRoute != want.NoRoute || a.Label != want.Label {
		return false
	}
	scopeMatches := want.Scope == "" || a.Scope == want.Scope
	broadcastMatches := !want.Broadcast.IsValid() || a.Broadcast == want.Broadcast
	return scopeMatches && broadcastMatches
}

// dropFailed removes from the plan the changes that have already failed in this reconciliation.
func (p *addressPlan) dropFailed(failed map[Address]*ChangeError) {
	known := func(a Address) bool { return failed[a] != nil }
	p.add = slices.DeleteFunc(p.add, known)
	p.remove = slices.DeleteFunc(p.remove, func(h heldAddress) bool { return known(h.Address) })
	p.failed = slices.DeleteFunc(p.failed, func(e *ChangeError) bool { return known(e.Address) })
}

func (p *addressPlan) empty() bool {
	return len(p.add) == 0 && len(p.remove) == 0 && len(p.failed) == 0
}

// secondariesToKeep returns the secondary addresses that should stay, but that the kernel would remove together with
// their primary address, which is the parameter held.
func (p *addressPlan) secondariesToKeep(held heldAddress, actual addressTable) []heldAddress {
	if held.secondary || !held.Prefix.Addr().Is4() {
		return nil
	}
	return slicesx.Filter(actual.held, func(other heldAddress) bool {
		if !other.secondary || other.index != held.index {
			return false
		}
		sameNetwork := other.Prefix.Masked() == held.Prefix.Masked()
		return sameNetwork && !slices.Contains(p.remove, other)
	})
}
