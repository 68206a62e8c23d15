package journal

import (
	"strings"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

// Takeover is a move of virtual routers that a failure has caused.
type Takeover struct {
	// Routers has the names of the virtual routers. If there were many, it has only the first ones.
	Routers []string
	// Gained is set if this node took over, and not if it gave up the master role.
	Gained bool
	// Other is the name or the address of the other node. It is empty if that is unknown.
	Other string
	Cause string
}

// takeoverReason matches the Reason of an event of KindTakeover. Stored events have this form, so it cannot change.
var takeoverReason = lazyregexp.New(
	`^(?:(took over)|gave up the master role)(?: (?:from|to) (\S+))? after a failure: (.*)$`)

// Takeover returns the move that the event records. The result ok is false for all other events.
func (e Event) Takeover() (t Takeover, ok bool) {
	if e.Kind != KindTakeover {
		return t, false
	}
	m := takeoverReason().FindStringSubmatch(e.Reason)
	if m == nil {
		return t, false
	}
	names, _, _ := strings.Cut(e.Subject, " ") // without "and 2 more"
	return Takeover{Routers: strings.Split(names, ","), Gained: m[1] != "", Other: m[2], Cause: m[3]}, true
}
