package api

import (
	"context"
	"time"
)

// DrillStatus is the state of the drills of this node.
type DrillStatus struct {
	Last DrillOutcome `json:"last"` // the last drill
	// Passed is when a drill last passed. It is absent if none of the recorded drills passed.
	Passed time.Time `json:"last_passed,omitzero"`
	// Failed is a failed drill that no operator has accepted yet.
	Failed *DrillOutcome `json:"failed,omitempty"`
	// Underway is the current fault, if any.
	Underway *DrillUnderway `json:"underway,omitempty"`
}

// DrillUnderway is the fault of a running drill.
type DrillUnderway struct {
	Fault string    `json:"fault"` // the name of the fault
	By    string    `json:"by"`    // who started the drill
	Until time.Time `json:"until"` // when the fault ends
	// Abandoned is set if the processes that would end the fault are dead.
	Abandoned bool `json:"abandoned,omitempty"`
}

// DrillOutcome is the result of one drill.
type DrillOutcome struct {
	ID     string    `json:"id"`     // identifies its report
	At     time.Time `json:"at"`     // when it began
	Fault  string    `json:"fault"`  // the name of the fault
	Result string    `json:"result"` // "passed", "failed", "not measured" or "under way"
}

// DrillNote is a journal entry about a drill.
type DrillNote struct {
	Fault  string `json:"fault"`            // the name of the fault
	What   string `json:"what"`             // "began", "taken back", "not taken back", "accepted", or the drill's result
	Detail string `json:"detail,omitempty"` // more about it
	Reason string `json:"reason,omitempty"` // the operator's reason for the drill
	Moves  bool   `json:"moves,omitempty"`  // the fault takes the VIPs from this node
}

// NoteDrill adds a journal entry about a drill.
func (c *Client) NoteDrill(ctx context.Context, note DrillNote) error {
	_, err := post[DrillNote](ctx, c, "drill", note)
	return err
}
