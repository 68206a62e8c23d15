package metrics

import (
	"fmt"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

var (
	routerList = listed(node, func(s *api.Status) []api.RouterStatus { return s.Routers })
	routers    = routerList.labelled(routerLabels, "router")
	states     = within(routers, visitStates, "state")
	trackers   = keyed(routers, trackersUp, "tracker")

	addressList = listed(routers, func(r *api.RouterStatus) []api.AddressStatus { return r.Addresses })
	addresses   = addressList.labelled(addressLabels, "address", "interface")
	present     = optional(addresses, func(a *api.AddressStatus) *bool { return a.Present })

	// knownRouters are the routers whose state is known.
	knownRouters = routers.where(func(r *api.RouterStatus) bool { return r.State != vrrpstate.Unknown })
	transitions  = keyed(knownRouters, transitionCounts, "to")
	dropped      = keyed(knownRouters, routerDropCounts, "reason")
	lastAdverts  = optional(knownRouters, func(r *api.RouterStatus) *api.PeerStatus { return r.Peer })
	adverts      = lastAdverts.labelled(advertLabels, "peer")

	interfaceList      = listed(node, func(s *api.Status) []api.InterfaceStatus { return s.Interfaces })
	interfaces         = interfaceList.labelled(interfaceLabels, "interface", "family")
	droppedOnInterface = keyed(interfaces, interfaceDropCounts, "reason")

	lingerList = listed(node, func(s *api.Status) []api.LingerStatus { return s.Lingers })
	lingers    = lingerList.labelled(lingerLabels, "router")

	lateness = optional(node, func(s *api.Status) *api.LatenessStatus { return s.Lateness })
)

func routerLabels(r *api.RouterStatus) []string       { return []string{r.Name} }
func addressLabels(a *api.AddressStatus) []string     { return []string{a.Address, a.Interface} }
func advertLabels(p *api.PeerStatus) []string         { return []string{p.Address} }
func interfaceLabels(i *api.InterfaceStatus) []string { return []string{i.Interface, i.Family} }
func lingerLabels(l *api.LingerStatus) []string       { return []string{l.Router} }

func transitionCounts(r *api.RouterStatus) map[string]uint64       { return r.Transitions }
func routerDropCounts(r *api.RouterStatus) map[string]uint64       { return r.Dropped }
func interfaceDropCounts(i *api.InterfaceStatus) map[string]uint64 { return i.Dropped }

// visitStates visits each state that a router can have.
func visitStates(r *api.RouterStatus, visit visitor[bool]) {
	for _, state := range vrrpstate.All() {
		current := r.State == state
		visit(current, string(state))
	}
}

var vrrpFamilies = []family{
	states.gauge("haldir_vrrp_state",
		"1 for the virtual router's current state, 0 for every other state.",
		boolean),
	knownRouters.gauge("haldir_vrrp_state_since_timestamp_seconds",
		"When the virtual router entered its current state.",
		func(r *api.RouterStatus) float64 { return timestamp(r.Since) }),
	knownRouters.gauge("haldir_vrrp_priority",
		"This node's effective priority for the virtual router.",
		func(r *api.RouterStatus) float64 { return float64(r.Priority) }),
	knownRouters.gauge("haldir_vrrp_interval_seconds",
		"Interval between the virtual router's adverts.",
		func(r *api.RouterStatus) float64 { return seconds(r.Interval) }),
	knownRouters.gauge("haldir_vrrp_ineligible",
		"1 if this node is ineligible to be master of the virtual router.",
		func(r *api.RouterStatus) float64 { return boolean(r.Ineligible != "") }),
	trackers.gauge("haldir_tracker_up",
		"1 if the tracker is up, 0 if it's down. Absent if its state is unknown.",
		boolean),
	transitions.counter("haldir_vrrp_transitions_total",
		"Number of times the virtual router changed state, by the state it entered.",
		number),
	routers.counter("haldir_vrrp_unplanned_moves_total",
		"Number of times a failure made this node take over or step down as master.",
		func(r *api.RouterStatus) float64 { return float64(r.UnplannedMoves) }),
	knownRouters.counter("haldir_vrrp_adverts_sent_total",
		"Adverts passed to the kernel for sending.",
		func(r *api.RouterStatus) float64 { return float64(r.Sent) }),
	knownRouters.counter("haldir_vrrp_adverts_received_total",
		"Valid adverts received from other nodes.",
		func(r *api.RouterStatus) float64 { return float64(r.Received) }),
	dropped.counter("haldir_vrrp_packets_dropped_total",
		"Received packets with this virtual router's VRID that failed validation, by reason.",
		number),
	droppedOnInterface.counter("haldir_vrrp_interface_packets_dropped_total",
		"Received packets with any VRID that failed validation, by reason. "+
			"For each VRID that isn't configured, haldir examines only one packet per minute.",
		number),
	adverts.gauge("haldir_vrrp_peer_advert_age_seconds",
		"Time since the last valid advert from another node. Absent if none has been received.",
		func(p *api.PeerStatus) float64 { return seconds(p.Age) }),
	knownRouters.gauge("haldir_vrrp_split_brain",
		"1 while adverts or ARP show that another node is master at the same time as this one.",
		func(r *api.RouterStatus) float64 { return boolean(r.SplitBrain != nil) }),
	knownRouters.counter("haldir_vrrp_split_brains_total",
		"Number of split brains since the director process started.",
		func(r *api.RouterStatus) float64 { return float64(r.SplitBrains) }),
	knownRouters.gauge("haldir_vrrp_timer_lateness_max_seconds",
		"Longest delay in handling any of the virtual router's timers.",
		func(r *api.RouterStatus) float64 { return seconds(r.MaxLate) }),
	{
		name:    "haldir_vrrp_advert_lateness_seconds",
		kind:    "histogram",
		help:    "Delay between when an advert was due and when it was sent.",
		collect: latenessHistogram,
	},
	lateness.gauge("haldir_vrrp_advert_lateness_max_seconds",
		"Longest delay in sending an advert.",
		func(l *api.LatenessStatus) float64 { return seconds(l.Max) }),
	lingers.gauge("haldir_vrrp_lingering_connections",
		"TCP connections that are still finishing on this node after a handover. Absent unless this node is lingering.",
		func(l *api.LingerStatus) float64 { return float64(l.Connections) }),
	present.gauge("haldir_vrrp_address_present",
		"1 if the VIP is currently assigned to the interface.",
		booleanPointer),
	addresses.counter("haldir_vrrp_announcements_total",
		"Frames sent to announce the VIP since this node last acquired it.",
		func(a *api.AddressStatus) float64 { return float64(a.Announcements) }),
}

// trackersUp returns whether each tracker is up, unless that is unknown.
func trackersUp(r *api.RouterStatus) map[string]bool {
	up := make(map[string]bool) // scripts that differ only in secret arguments have one name
	for _, t := range r.Trackers {
		if t.State == api.HealthUnknown {
			continue
		}
		wasUp, seen := up[t.Name]
		sameNameIsDown := seen && !wasUp
		up[t.Name] = t.State == api.HealthUp && !sameNameIsDown
	}
	return up
}

func latenessHistogram(s *api.Status, out emit) {
	if l := s.Lateness; l != nil {
		for _, b := range l.Buckets {
			suffix := fmt.Sprintf(`_bucket{le="%g"}`, seconds(b.Bound))
			out(suffix, float64(b.Count))
		}
		out(`_bucket{le="+Inf"}`, float64(l.Count))
		out("_sum", seconds(l.Sum))
		out("_count", float64(l.Count))
	}
}
