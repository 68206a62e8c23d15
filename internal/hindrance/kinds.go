package hindrance

import (
	"cmp"
)

// row holds everything that follows from a kind.
type row struct {
	class  class
	level  level
	effect Effect
	cause  string // an api.Cause
	state  string // an api.PairState; see Kind.PairState
	// words and predicate implement Hindrance.String and Hindrance.Predicate.
	words, predicate func(Hindrance) string
}

type class uint8

const (
	ineligible class = iota + 1 // see Hindrance.MakesIneligible
	lack                        // see Hindrance.IsLack
	drawback                    // it only makes the node a worse choice
)

type level uint8

const (
	warning level = iota + 1
	failure
)

// Effect says how a kind counts when a master compares its faults with those of its successor.
type Effect uint8

// The effects. Each of them keeps the VIP from a successor, unless the master has the same fault.
const (
	// Blocks has no other effect.
	Blocks Effect = iota + 1
	// Inferred is like Blocks, except that a Declared fault on the master outweighs it. So do the next two.
	Inferred
	// Moves makes a master hand over.
	Moves
	// MovesOnce is like Moves, but a backup can't always tell that it has the fault, so the VIP may take it along.
	MovesOnce
	// Declared is a failure that the config defines. It makes a master hand over too, and nothing outweighs it.
	Declared
)

// Effect returns the effect of a kind.
func (k Kind) Effect() Effect { return cmp.Or(kinds[k].effect, Blocks) }

const (
	ok      = "ok" // a replica counts as a good backup, or every healthy database pair would raise an alarm
	differs = "differs"
	unknown = "unknown"
	lost    = "not redundant"
)

var kinds = map[Kind]row{
	Stopped:     {ineligible, failure, Blocks, "stopped", lost, says("haldir is stopped"), none},
	Maintenance: {ineligible, warning, Blocks, "maintenance", lost, detail, none},
	Starting:    {ineligible, warning, Blocks, "starting", lost, notChecked, isStarting},
	NotLeader:   {ineligible, warning, Blocks, "leader", ok, says("not the leader"), none},
	Tracker:     {ineligible, failure, Blocks, "tracker", lost, detail, none},
	Removed:     {ineligible, warning, Blocks, "configuration", lost, detail, none},
	Absent:      {ineligible, failure, Blocks, "network", lost, detail, isAbsent},
	Unheard:     {ineligible, failure, Blocks, "silent", unknown, detail, none},
	Silent:      {ineligible, failure, Blocks, "silent", lost, detail, says("is silent")},
	Vanished:    {ineligible, failure, Blocks, "silent", lost, detail, says("is silent")},
	Outdated:    {ineligible, failure, Blocks, "starting", lost, detail, detail},
	Truncated:   {ineligible, failure, Blocks, "configuration", unknown, detail, none},

	Host:       {lack, failure, Blocks, "host", lost, detail, none},
	Address:    {lack, failure, Inferred, "host", lost, aboutVIP, none},
	ServerDown: {lack, failure, Blocks, "tracker", lost, areDown, none},
	ServerNeverUp: {
		lack, failure, Blocks, "tracker", lost, withPredicate("was never up", "were never up"), none,
	},
	TrackerDown: {lack, warning, Declared, "tracker", lost, areDown, none},
	NoResult:    {lack, warning, Moves, "tracker", unknown, says("a tracker has no result"), none},
	UnitFailed:  {lack, failure, Blocks, "resource", lost, detail, none},
	UnitStopped: {
		lack, failure, Blocks, "resource", lost, withPredicate("was stopped", "were stopped"), none,
	},
	UnitElsewhere: {lack, failure, Blocks, "resource", lost, detail, none},
	FailedBefore:  {lack, failure, Blocks, "resource", lost, detail, none},
	Pools: {
		lack, failure, Inferred, "real-servers", lost, detail, beforeFew("reaches too few real servers of"),
	},
	Unchecked: {
		lack, warning, Inferred, "starting", lost, detail, beforeFew("has not yet checked the real servers of"),
	},
	Firewall:     {lack, failure, MovesOnce, "firewall", lost, before("the firewall closes"), none},
	NotListening: {lack, failure, Moves, "host", lost, before("nothing listens on"), none},
	Hangs: {
		lack, failure, Moves, "traffic", lost, before("the server has stopped accepting connections on"), none,
	},
	NoRoute:   {lack, failure, Moves, "network", lost, before("there's no"), none},
	NoCarrier: {lack, failure, Moves, "network", lost, before("the link is down to"), none},
	TooOld:    {lack, failure, Inferred, "host", lost, detail, detail},

	// Automatic handovers never see these two, so their effect doesn't matter.
	ServerErrors:   {lack, failure, Inferred, "answers", lost, detail, detail},
	BadCertificate: {lack, failure, Inferred, "answers", lost, detail, detail},

	LastResort:  {drawback, failure, Blocks, "host", lost, detail, none},
	OtherConfig: {drawback, warning, Inferred, "configuration", differs, detail, none},
	Weighted: {
		drawback, warning, Inferred, "tracker", lost, says("a tracker has lowered the priority"), none,
	},
	ClaimsToLead: {drawback, failure, Blocks, "leader", lost, detail, none},
}

// IsWarning reports whether a node with a hindrance of this kind may still be healthy. That's never true of a kind from
// a newer release.
func (k Kind) IsWarning() bool { return kinds[k].level == warning }

// Cause returns the api.Cause for the hindrance. Programs rely on those words, so there are deliberately fewer of them
// than there are kinds.
func (h Hindrance) Cause() string {
	if h.Is(LastResort) && h.Subjects.First() != "" { // the subjects are trackers
		return kinds[Tracker].cause
	}
	return cmp.Or(kinds[h.Kind].cause, kinds[Host].cause)
}

// PairState returns the api.PairState of a virtual router whose only backup has a hindrance of this kind.
func (k Kind) PairState() string { return cmp.Or(kinds[k].state, lost) }
