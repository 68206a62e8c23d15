package api

import (
	"cmp"
	"slices"
)

// The types of this file decode from any word, because a newer node may have more states.

// Health is the state of a real server, a check or a tracker.
type Health string

// The values of Health. All but HealthUnchecked are those of package healthcheck.
const (
	HealthUp        Health = "up"
	HealthDown      Health = "down"
	HealthUnknown   Health = "unknown"   // no check has decided yet
	HealthUnchecked Health = "unchecked" // a real server for which no check is configured
)

// Good reports whether a real server is up, or counts as up because it has no check.
func (h Health) Good() bool { return h == HealthUp || h == HealthUnchecked }

// PoolState is the state of a pool.
type PoolState string

// The states of a pool.
const (
	// PoolUndecided: the quorum depends on servers without a verdict.
	PoolUndecided PoolState = "undecided"
	PoolOK        PoolState = "ok"
	// PoolBelow: the quorum is lost. The servers that are up continue to serve.
	PoolBelow PoolState = "below quorum"
	// PoolSorry: the quorum is lost, and the sorry server gets the new connections.
	PoolSorry PoolState = "sorry"
	// PoolUnreached: the servers are up, but none of them answers at the VIP.
	PoolUnreached PoolState = "unreached"
	// PoolPanic: so many servers are down that the checks are more likely to be wrong than the
	// servers. Failing servers stay in the pool.
	PoolPanic PoolState = "panic"
)

// PairState is the verdict on a pair in a word.
type PairState string

// The states of a pair or of one virtual router, from best to worst.
const (
	PairOK           PairState = "ok"            // a node serves, and another one can take over
	PairDiffers      PairState = "differs"       // like PairOK, but the configurations differ
	PairUnknown      PairState = "unknown"       // a node serves; whether another one can take over is unknown
	PairNotRedundant PairState = "not redundant" // a node serves, and no other one can take over
	PairTwoMasters   PairState = "two masters"
	PairCutOff       PairState = "cut off" // this node does not serve, and cannot hear whether another one does
	PairNotServed    PairState = "not served"
)

var severity = []PairState{
	PairOK, PairDiffers, PairUnknown, PairNotRedundant, PairTwoMasters, PairCutOff, PairNotServed,
}

// PairStates returns the states of a pair, from best to worst.
func PairStates() []PairState { return slices.Clone(severity) }

// Compare orders states from best to worst.
func (s PairState) Compare(other PairState) int {
	return cmp.Compare(slices.Index(severity, s), slices.Index(severity, other))
}

// Worse reports whether s is worse than the other state.
func (s PairState) Worse(other PairState) bool { return s.Compare(other) > 0 }

// PairWithdrawn is the state of a node that offers no anycast address, although nothing has failed: it starts, stops,
// or is in maintenance.
const PairWithdrawn PairState = "withdrawn"

var titles = map[PairState]string{
	PairOK:           "OK",
	PairDiffers:      "Redundant with a difference",
	PairUnknown:      "Unknown whether another node can take over",
	PairNotRedundant: "Not redundant",
	PairTwoMasters:   "Two masters",
	PairCutOff:       "Cut off",
	PairNotServed:    "Not served",
	PairWithdrawn:    "Withdrawn",
}

// WarningTitle replaces the title of PairOK while there are other problems.
const WarningTitle = "Warning"

// Title returns the words that open a verdict with this state.
func (s PairState) Title() string { return cmp.Or(titles[s], string(s)) }

// AnycastState is the state of an [[anycast]] block.
type AnycastState string

// The states of an [[anycast]] block.
const (
	AnycastStarting  AnycastState = "starting" // nothing is known against an offer, but not all is known yet
	AnycastOffered   AnycastState = "offered"
	AnycastWithdrawn AnycastState = "withdrawn"
)
