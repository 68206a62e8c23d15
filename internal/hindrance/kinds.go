package hindrance

import (
	"cmp"
	"strings"
)

// row holds everything that follows from a kind.
type row struct {
	class  class
	level  level
	effect Effect
	cause  string // an api.Cause
	words  func(Hindrance) string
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

var kinds = map[Kind]row{
	Stopped:     {ineligible, failure, Blocks, "stopped", says("haldir is stopped")},
	Maintenance: {ineligible, warning, Blocks, "maintenance", detail},
	Starting:    {ineligible, warning, Blocks, "starting", notChecked},
	NotLeader:   {ineligible, warning, Blocks, "leader", says("not the leader")},
	Tracker:     {ineligible, failure, Blocks, "tracker", detail},
	Removed:     {ineligible, warning, Blocks, "configuration", detail},
	Absent:      {ineligible, failure, Blocks, "network", detail},
	Unheard:     {ineligible, failure, Blocks, "silent", detail},
	Silent:      {ineligible, failure, Blocks, "silent", detail},
	Vanished:    {ineligible, failure, Blocks, "silent", detail},
	Outdated:    {ineligible, failure, Blocks, "starting", detail},
	Truncated:   {ineligible, failure, Blocks, "configuration", detail},

	Host:          {lack, failure, Blocks, "host", detail},
	Address:       {lack, failure, Inferred, "host", detail},
	ServerDown:    {lack, failure, Blocks, "tracker", areDown},
	ServerNeverUp: {lack, failure, Blocks, "tracker", withPredicate("was never up", "were never up")},
	TrackerDown:   {lack, warning, Declared, "tracker", areDown},
	NoResult:      {lack, warning, Moves, "tracker", says("a tracker has no result")},
	UnitFailed:    {lack, failure, Blocks, "resource", detail},
	UnitStopped:   {lack, failure, Blocks, "resource", withPredicate("was stopped", "were stopped")},
	UnitElsewhere: {lack, failure, Blocks, "resource", detail},
	FailedBefore:  {lack, failure, Blocks, "resource", detail},
	Pools:         {lack, failure, Inferred, "real-servers", detail},
	Unchecked:     {lack, warning, Inferred, "starting", detail},
	Firewall:      {lack, failure, MovesOnce, "firewall", before("the firewall closes")},
	NotListening:  {lack, failure, Moves, "host", before("nothing listens on")},
	Hangs:         {lack, failure, Moves, "traffic", before("the server has stopped accepting connections on")},
	NoRoute:       {lack, failure, Moves, "network", before("there's no")},
	NoCarrier:     {lack, failure, Moves, "network", before("the link is down to")},
	TooOld:        {lack, failure, Inferred, "host", detail},

	LastResort:   {drawback, failure, Blocks, "host", detail},
	OtherConfig:  {drawback, warning, Inferred, "configuration", detail},
	Weighted:     {drawback, warning, Inferred, "tracker", says("a tracker has lowered the priority")},
	ClaimsToLead: {drawback, failure, Blocks, "leader", detail},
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

func detail(h Hindrance) string { return cmp.Or(h.Detail, string(h.Kind)) }

func says(text string) func(Hindrance) string { return func(Hindrance) string { return text } }

// before returns words that end with the subjects.
func before(text string) func(Hindrance) string {
	return func(h Hindrance) string { return text + " " + strings.Join(h.Subjects.All(), " and ") }
}

// withPredicate returns words that start with the subjects, as in "a and b are down".
func withPredicate(singular, plural string) func(Hindrance) string {
	return func(h Hindrance) string {
		if names := h.Subjects.All(); len(names) > 1 {
			return strings.Join(names, " and ") + " " + plural
		}
		return h.Subjects.First() + " " + singular
	}
}

func areDown(h Hindrance) string {
	if h.Subjects.First() == "" {
		return "a tracker or the host has a fault"
	}
	return withPredicate("is down", "are down")(h)
}

func notChecked(h Hindrance) string {
	if h.Subjects.First() == "" {
		return "tracker not checked"
	}
	return strings.Join(h.Subjects.All(), " not checked yet, ") + " not checked yet"
}
