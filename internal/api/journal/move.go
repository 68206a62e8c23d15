package journal

import (
	"time"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Move holds the facts of a VIP move, as far as the node that recorded it knows them.
type Move struct {
	Routers []string `json:"routers"` // the virtual routers that moved
	// From and To are the old and the new master. Each is a node's name, or its address if the name is unknown. It is
	// absent if there was no such master, or if the node didn't hear it.
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	// Kind is "failure", "planned", "drill", "start" if no other master was heard, "split-brain" if one of two masters
	// gave way, or "unknown" if the other node didn't report why. More kinds may follow.
	Kind  MoveKind `json:"kind"`
	Cause string   `json:"cause"` // why it happened, for people
	// Request is the command that caused the move, if the node knows of one.
	Request Request `json:"request,omitzero"`
}

// MoveKind tells a failure from the other reasons for a move.
type MoveKind string

// The kinds of moves. docs/reference/notifications.md describes them.
const (
	MoveFailure MoveKind = "failure"
	MovePlanned MoveKind = "planned"
	MoveDrill   MoveKind = "drill"
	MoveStart   MoveKind = "start"
	MoveUnknown MoveKind = "unknown"

	MoveSplitBrain MoveKind = "split-brain" // the old master gave way to a node that was master too
)

// Request is a command that moves VIPs.
type Request struct {
	Command string `json:"command"`          // such as "failback" or "drill node"
	Node    string `json:"node"`             // the node that carried it out
	By      string `json:"by,omitempty"`     // who asked for it, which only that node knows
	Reason  string `json:"reason,omitempty"` // the reason that they gave
}

// String describes the request, as in "drill node on lvs1 (CHG-1234)". It leaves out By, and is empty for no request.
func (r Request) String() string {
	return r.Command + phrase.IfSet(" on %s", r.Node) + phrase.InParentheses(r.Reason)
}

// Values of Event.To for KindDrill, apart from the drill's result.
const (
	DrillBegan        = "began"
	DrillTakenBack    = "taken back"
	DrillNotTakenBack = "not taken back"
	DrillElsewhere    = "began elsewhere" // another node has announced a drill
)

// DrillTimeout is how long after a drill's last event a move can still be part of it. It's longer than any fault, and
// only matters if the drill is killed before it records its result.
const DrillTimeout = 15 * time.Minute
