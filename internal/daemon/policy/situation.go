package policy

import (
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/vrrp"
)

// Situation is all that the decision about one virtual router depends on.
type Situation struct {
	Now        time.Time
	Settings   Settings
	Node       Node
	Master     Master
	Comparison Comparison
	Order      Order
	Memory     Memory // of the previous Decision
}

// Settings holds the configured values of a virtual router on this node.
type Settings struct {
	Priority uint8
	Healthy  uint8 // the priority while all trackers are up
	Preempt  bool
	Delay    time.Duration // preempt_delay
	Lingers  bool
	// CatchUp is how long the node needs for fresh health results and the connection table; see config.Config.CatchUp.
	CatchUp time.Duration
	// PauseTimeout is the longest silence that max_pause allows; see config.VRRP.PauseTimeout.
	PauseTimeout time.Duration
	// Incomplete is true if this node has left out a part of the configuration.
	Incomplete bool
	// Ambiguous is true if a node has the configured priority vrrp.LastResort. Adverts then do not show whether their
	// sender is a last resort.
	Ambiguous bool
}

// SettingsOf returns the settings of a virtual router in a configuration.
func SettingsOf(c *config.Config, v *config.VRRP) Settings {
	return Settings{
		Priority:     v.Priority,
		Healthy:      c.PriorityRange(*v, v.Priority).Healthy,
		Preempt:      v.Preempt,
		Delay:        v.PreemptDelay,
		Lingers:      v.Linger > 0,
		CatchUp:      c.CatchUp(*v),
		PauseTimeout: v.PauseTimeout(),
		Incomplete:   c.LeftOut != "",
		Ambiguous:    v.Priorities.Lowest() <= vrrp.LastResort,
	}
}

// Healthy returns the situation of a backup with its configured priority, beside a master that is just below it.
func Healthy(s Settings) Situation {
	return Situation{
		Settings: s,
		Node:     Node{State: vrrp.Backup, Priority: s.Priority},
		Master:   Master{Priority: s.Priority - 1, Report: &Report{Priority: s.Priority - 1}},
	}
}

// Node is the state of the virtual router on this node.
type Node struct {
	State vrrp.State
	Since time.Time // when it entered that state
	// Priority and Ineligible follow from its trackers, its host and its maintenance.
	Priority   uint8
	Ineligible vrrp.Reason
	Stalled    bool          // it has become backup because it was silent for too long
	Silent     time.Duration // for how long a stall or a link fault has just interrupted its adverts, if known
	Unsure     bool          // a tracker has long had no result
	// StopsUnits is true while a master that has become ineligible waits for its units to stop.
	StopsUnits bool
}

// Master is what this node knows of another node that is master.
type Master struct {
	Priority uint8   // zero if unknown
	Report   *Report // nil if no recent message says that it is master
	// RunsUnits is true if it runs units, or might. They have to stop before the addresses move.
	RunsUnits bool
}

// Report holds the state of a master according to its last message.
type Report struct {
	Priority     uint8  // may be older than that of the adverts
	ConfigDigest string // the digest of its configuration
	Failing      bool   // a tracker or a server is down there
}

// Comparison is how this node compares with the others, by the checks of haldir failover. It takes long to compute,
// so leave it zero unless Decision.Compares is set.
type Comparison struct {
	// Loss describes what clients would lose if this node replaced the master. It is empty if nothing is known.
	Loss string
	// Outage is true if the master is failing its clients, for example because its pool is empty or its port is closed.
	Outage bool
	// Unchecked is true if this node has yet to check real servers that the master has checked.
	Unchecked bool
	// Untested is true if a port of clients is open on the master or closed here, and the other node has no result.
	Untested bool
	// Successor is true if this node is master, and could hand over to a node whose trackers pass.
	Successor bool
}

// Order is the last request of an operator that still counts.
type Order uint8

// The orders.
const (
	NoOrder    Order = iota
	HandedOver       // this node has handed over on request
	TakeBack         // this node has to become master now
	GiveBack         // another node has the order TakeBack
)
