package metrics

import "github.com/haldir-lb/haldir/internal/api"

var (
	anycastList        = listed(node, func(s *api.Status) []api.AnycastStatus { return s.Anycast })
	anycast            = anycastList.labelled(anycastLabels, "anycast")
	anycastAddressList = listed(anycast, func(a *api.AnycastStatus) []api.AddressStatus { return a.Addresses })
	anycastAddresses   = anycastAddressList.labelled(anycastAddressLabels, "address")
	offered            = optional(anycastAddresses, func(a *api.AddressStatus) *bool { return a.Present })
	anycastTrackers    = keyed(anycast, anycastTrackersUp, "tracker")
)

func anycastTrackersUp(a *api.AnycastStatus) map[string]bool {
	return trackersUp(&api.RouterStatus{Trackers: a.Trackers})
}

func anycastLabels(a *api.AnycastStatus) []string        { return []string{a.Name} }
func anycastAddressLabels(a *api.AddressStatus) []string { return []string{a.Address} }

var anycastFamilies = []family{
	offered.gauge("haldir_anycast_offered",
		"1 while the kernel has the anycast address on its interface, for the routing daemon to announce.",
		booleanPointer),
	anycastTrackers.gauge("haldir_anycast_tracker_up",
		"1 while the tracker is up, 0 while it is down; absent if that is unknown.",
		boolean),
}
