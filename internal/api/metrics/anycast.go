package metrics

import "github.com/haldir-lb/haldir/internal/api"

var (
	anycast = listed(node, func(s *api.Status) []api.AnycastStatus { return s.Anycast }).
		labelled(func(a *api.AnycastStatus) []string { return []string{a.Name} }, "anycast")
	anycastAddresses = listed(anycast, func(a *api.AnycastStatus) []api.AddressStatus { return a.Addresses }).
				labelled(func(a *api.AddressStatus) []string { return []string{a.Address} }, "address")
	offered         = optional(anycastAddresses, func(a *api.AddressStatus) *bool { return a.Present })
	anycastTrackers = keyed(anycast, func(a *api.AnycastStatus) map[string]bool {
		return trackersUp(&api.RouterStatus{Trackers: a.Trackers})
	}, "tracker")
)

var anycastFamilies = []family{
	offered.gauge("haldir_anycast_offered",
		"1 while the kernel has the anycast address on its interface, for the routing daemon to announce.",
		booleanPointer),
	anycastTrackers.gauge("haldir_anycast_tracker_up",
		"1 while the tracker is up, 0 while it is down; absent if that is unknown.",
		boolean),
}
