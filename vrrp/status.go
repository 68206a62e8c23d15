package vrrp

import (
	"net/netip"
	"time"
)

// Transition is a change of a router's state. With ReasonRival, From and To are both Master:
// the router heard a second master and stays master.
type Transition struct {
	Router string    `json:"router"`
	From   State     `json:"from"`
	To     State     `json:"to"`
	Reason Reason    `json:"reason"`
	At     time.Time `json:"at"`
	// Master is the primary address of the master, zero if it is unknown. In state Master it is the
	// router's own address, and with ReasonRival the address of the second master.
	Master         netip.Addr    `json:"master"`
	MasterInterval time.Duration `json:"master_interval"` // the router's own interval if the master is unknown
	// Ceded is true during a handover on request. It stays true until the router is master
	// again, unless the successor has a higher priority. Such a router does not preempt.
	Ceded bool `json:"ceded,omitempty"`
	// Displaced is the silent master that this master took over from; zero if there was none.
	// If the displaced master is heard again and neither router preempts, this router gives way to it.
	Displaced netip.Addr `json:"displaced,omitzero"`
	// Silent is how long this master had sent nothing. It is set only with ReasonStalled.
	Silent time.Duration `json:"silent,omitempty"`
}

// Resume is the last known state of a router in an earlier process. With it, the next
// process continues as if it had only been late.
type Resume struct {
	State          State         `json:"state"`
	Since          time.Time     `json:"since"`           // when that state was entered
	Master         netip.Addr    `json:"master"`          // zero if unknown
	MasterInterval time.Duration `json:"master_interval"` // zero if unknown
	Ceded          bool          `json:"ceded,omitempty"` // see Transition
	Displaced      netip.Addr    `json:"displaced,omitzero"`
	// Silent is how long this node might have been silent; zero if unknown.
	Silent time.Duration `json:"silent"`
	// Waited is how much of its PreemptDelay a backup has waited already.
	Waited time.Duration `json:"waited,omitempty"`
	// Replaced is true if the earlier process ended for an upgrade, and not by a crash.
	Replaced bool `json:"replaced,omitempty"`
}

// Heard is the last valid advert from another router.
type Heard struct {
	From     netip.Addr    `json:"from"`
	Priority uint8         `json:"priority"`
	Interval time.Duration `json:"interval"`
	Age      time.Duration `json:"age"`
	// Checksum is the form of the checksum, for version 3 over IPv4.
	Checksum Checksum `json:"checksum,omitempty"`
	// Ahead is how far the time in a signed advert is ahead of this node's clock. keepalived sends its exact time.
	Ahead time.Duration `json:"ahead,omitempty"`
	// Key is the number of the key that signed the advert; 0 if it is not signed.
	Key uint8 `json:"key,omitempty"`
}

// RouterStatus is a snapshot of one virtual router.
type RouterStatus struct {
	RouterConfig            // without Authentication and HMAC
	State        State      `json:"state"`
	Since        time.Time  `json:"since"`
	Reason       Reason     `json:"reason"` // of the last transition; empty before the first
	Source       netip.Addr `json:"source"` // where adverts are sent from; zero if there is no address
	Master       netip.Addr `json:"master"` // zero if unknown
	Ceded        bool       `json:"ceded"`  // see Transition
	Displaced    netip.Addr `json:"displaced,omitzero"`
	Heard        *Heard     `json:"heard"` // nil until another router is heard
	// HeardAddresses lists the addresses in the advert that the field Heard describes. It is nil if they match this
	// router's addresses.
	HeardAddresses []netip.Addr `json:"heard_addresses,omitempty"`
	Sent           uint64       `json:"sent"`
	// Received counts the valid adverts of other routers.
	Received uint64 `json:"received"`
	// Dropped counts the packets with this router's VRID that failed a receive check, by
	// DropReason.String. Reasons without packets are missing.
	Dropped map[string]uint64 `json:"dropped"`
	// Entered counts how often the router entered each state, by State.String. States that it
	// never entered are missing.
	Entered map[string]uint64 `json:"entered"`
	// Problem describes what keeps the router from working, or a mismatch with another
	// router; empty if there is neither.
	Problem string `json:"problem"`
	// Rejected describes the last dropped advert of another router, however old it is. It is empty unless this router
	// is master and has dropped that router's adverts since it took over. A second master may be silent: keepalived
	// postpones its own advert for each advert that it drops.
	Rejected string `json:"rejected,omitempty"`
	// Incompatible is set while this router drops the adverts of another router of the same virtual router. It stays
	// set for as long as Rejected does.
	Incompatible *Incompatible `json:"incompatible,omitempty"`
	// Blocked tells which adverts the firewall of this host drops.
	Blocked Blocked `json:"blocked,omitzero"`
	// LatestLateness and MaxLateness are the delays with which timers were handled.
	LatestLateness time.Duration `json:"latest_lateness"`
	MaxLateness    time.Duration `json:"max_lateness"`
}
