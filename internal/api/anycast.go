package api

import "time"

// AnycastStatus is one [[anycast]] block on this node. A node does not know the state of the others.
type AnycastStatus struct {
	Name  string       `json:"name"`  // the name of the block
	State AnycastState `json:"state"` // starting, offered or withdrawn
	Since time.Time    `json:"since"` // when the state began
	// Reason is why the VIPs are not offered, or what is down although keep_if_all_down keeps them offered.
	Reason string `json:"reason,omitempty"`
	// Lingers is how much longer this node accepts packets for withdrawn VIPs. It is absent if it accepts none.
	Lingers   Milliseconds    `json:"lingers_ms,omitempty"`
	Addresses []AddressStatus `json:"addresses"` // the routing daemon announces those that are present
	// Trackers are the conditions that the VIPs depend on.
	Trackers []TrackerStatus `json:"trackers,omitempty"`
	// Notified is absent before the first notification.
	Notified *NotifyStatus `json:"notified,omitempty"`
}

// OnlyAnycast reports whether the node has [[anycast]] blocks and no virtual router. Its verdict then is not that of
// a pair.
func (s *Status) OnlyAnycast() bool { return len(s.Anycast) > 0 && len(s.Routers) == 0 }
