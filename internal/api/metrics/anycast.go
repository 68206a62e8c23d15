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
		"1 if the anycast address is assigned to its interface, so that the routing daemon can announce it.",
		booleanPointer),
	anycastTrackers.gauge("haldir_anycast_tracker_up",
		"1 if the tracker is up, 0 if it's down. Absent if its state is unknown.",
		boolean),
}
