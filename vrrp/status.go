package vrrp

import (
	"net/netip"
	"time"
)

// Transition reports that a router has changed state, and why. From and To can be equal: with ReasonRival, both are
// Master because the router heard a second master and keeps its role, and both are Init when a router reports why it
// can't run.
type Transition struct {
	Router string    `json:"router"`
	From   State     `json:"from"`
	To     State     `json:"to"`
	Reason Reason    `json:"reason"`
	At     time.Time `json:"at"`
	// Master is the address that the master sends its adverts from, or zero if that's unknown. In state Master it's the
	// router's own address, except with ReasonRival, where it's the second master's.
	Master         netip.Addr    `json:"master"`
	MasterInterval time.Duration `json:"master_interval"` // the router's own interval if the master is unknown
	// Ceded is true if the router has resigned through Speaker.Handover and therefore doesn't preempt. It stays true
	// until the router is master again, returns from maintenance or is passed to Speaker.Reclaim, unless the successor
	// has a higher priority.
	Ceded bool `json:"ceded,omitempty"`
	// Displaced is the address of the previous master if this router took over without hearing it resign, and otherwise
	// zero. If the displaced master is heard again and neither router preempts, this router gives way to it.
	Displaced netip.Addr `json:"displaced,omitzero"`
	// Silent is how long this router went without sending an advert while it was master. It's set only with
	// ReasonStalled.
	Silent time.Duration `json:"silent,omitempty"`
}

// Resume is a router's last known state in an earlier process. Pass it to Speaker.Set after a crash or an upgrade, and
// the new process carries on as if the old one had only been delayed.
type Resume struct {
	State          State         `json:"state"`
	Since          time.Time     `json:"since"`           // when that state was entered
	Master         netip.Addr    `json:"master"`          // zero if unknown
	MasterInterval time.Duration `json:"master_interval"` // zero if unknown
	Ceded          bool          `json:"ceded,omitempty"` // see Transition
	Displaced      netip.Addr    `json:"displaced,omitzero"`
	// Silent is how long this node may have gone without sending adverts, or zero if that's unknown. A master only
	// resumes its role directly if Silent is known and shorter than RouterConfig.Patience.
	Silent time.Duration `json:"silent"`
	// Waited is how much of its PreemptDelay a backup has waited already.
	Waited time.Duration `json:"waited,omitempty"`
	// Replaced is true if the earlier process exited for an upgrade instead of crashing.
	Replaced bool `json:"replaced,omitempty"`
}

// Heard describes the last valid advert that a router received from another node.
type Heard struct {
	From     netip.Addr    `json:"from"`
	Priority uint8         `json:"priority"`
	Interval time.Duration `json:"interval"`
	Age      time.Duration `json:"age"`
	// Checksum is the form of the checksum, for version 3 over IPv4.
	Checksum Checksum `json:"checksum,omitempty"`
	// Ahead is how far the timestamp in a signed advert's sequence number is ahead of this node's clock. If the sender
	// is keepalived, that timestamp is its exact time.
	Ahead time.Duration `json:"ahead,omitempty"`
	// Key is the HMACKey.ID of the key that signed the advert, or 0 if it isn't signed.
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
	// HeardAddresses lists the VIPs in the advert that Heard describes. It's nil if they match this router's VIPs.
	HeardAddresses []netip.Addr `json:"heard_addresses,omitempty"`
	Sent           uint64       `json:"sent"` // the number of adverts sent
	// Received counts the valid adverts of other routers.
	Received uint64 `json:"received"`
	// Dropped counts the packets with this router's VRID that failed a receive check, by DropReason.String. Reasons
	// with a count of zero are omitted.
	Dropped map[string]uint64 `json:"dropped"`
	// Entered counts how often the router entered each state, by State.String. States that it never entered are
	// omitted.
	Entered map[string]uint64 `json:"entered"`
	// Problem describes what keeps the router from working, or a mismatch with another
	// router; empty if there is neither.
	Problem string `json:"problem"`
	// Rejected describes the last advert from another router that was dropped, however long ago. It's empty unless this
	// router is master and has dropped that router's adverts since it took over. It doesn't expire because a second
	// master may be silent: keepalived postpones its own advert each time it drops one.
	Rejected string `json:"rejected,omitempty"`
	// Incompatible is set while this router is dropping adverts from another node that seems to belong to the same
	// virtual router. It stays set for as long as Rejected does.
	Incompatible *Incompatible `json:"incompatible,omitempty"`
	// Blocked says whether this host's firewall is dropping the router's incoming or outgoing adverts.
	Blocked Blocked `json:"blocked,omitzero"`
	// LatestLateness and MaxLateness are how long after its expiry the router's timer was handled, the last time and at
	// worst.
	LatestLateness time.Duration `json:"latest_lateness"`
	MaxLateness    time.Duration `json:"max_lateness"`
}
