package hindrance

import (
	"cmp"
	"strings"
)

// row holds everything that follows from a kind.
type row struct {
	class class
	level level
	cause string // an api.Cause
	words func(Hindrance) string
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

var kinds = map[Kind]row{
	Stopped:     {ineligible, failure, "stopped", says("haldir is stopped")},
	Maintenance: {ineligible, warning, "maintenance", detail},
	Starting:    {ineligible, warning, "starting", notChecked},
	NotLeader:   {ineligible, warning, "leader", says("not the leader")},
	Tracker:     {ineligible, failure, "tracker", detail},
	Removed:     {ineligible, warning, "configuration", detail},
	Absent:      {ineligible, failure, "network", detail},
	Unheard:     {ineligible, failure, "silent", detail},
	Silent:      {ineligible, failure, "silent", detail},
	Vanished:    {ineligible, failure, "silent", detail},
	Outdated:    {ineligible, failure, "starting", detail},
	Truncated:   {ineligible, failure, "configuration", detail},

	Host:          {lack, failure, "host", detail},
	Address:       {lack, failure, "host", detail},
	ServerDown:    {lack, failure, "tracker", areDown},
	ServerNeverUp: {lack, failure, "tracker", withPredicate("was never up", "were never up")},
	TrackerDown:   {lack, warning, "tracker", areDown},
	NoResult:      {lack, warning, "tracker", says("a tracker has no result")},
	UnitFailed:    {lack, failure, "resource", detail},
	UnitStopped:   {lack, failure, "resource", withPredicate("was stopped", "were stopped")},
	UnitElsewhere: {lack, failure, "resource", detail},
	FailedBefore:  {lack, failure, "resource", detail},
	Pools:         {lack, failure, "real-servers", detail},
	Unchecked:     {lack, warning, "starting", detail},
	Firewall:      {lack, failure, "firewall", before("the firewall closes")},
	NotListening:  {lack, failure, "host", before("nothing listens on")},
	TooOld:        {lack, failure, "host", detail},

	LastResort:   {drawback, failure, "host", detail},
	OtherConfig:  {drawback, warning, "configuration", detail},
	ClaimsToLead: {drawback, failure, "leader", detail},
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
