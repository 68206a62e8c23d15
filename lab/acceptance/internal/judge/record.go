// Package judge applies the rules of the acceptance table to the record of one cell. It knows neither recipes nor
// events, so no cell can have rules of its own.
package judge

import (
	"cmp"
	"time"
)

// Moment is the time since the beginning of a cell.
type Moment = time.Duration

// Record is all that happened in a cell. Steps, Readings and Log are in the order of time.
type Record struct {
	// Ready is when the pair was first OK. Machines start one after the other, so they may warn until then.
	Ready     Moment
	Steps     []Step
	Exchanges []Exchange
	Readings  []Reading
	Log       []Line
	// Leftovers lists how the hosts differ, after the last stop, from their state before the first start.
	Leftovers []string
}

// Kind says what a step may cost.
type Kind int

const (
	// Planned work costs nothing, logs no warning, and its command succeeds.
	Planned Kind = iota + 1
	// A Failure may cost clients the time that the timers allow.
	Failure
	// A Blunder is a mistake that may stop the service until the next step repairs it.
	Blunder
	// A Slip is a mistake that must not reach the clients.
	Slip
	// A Recovery follows a failure or a mistake. It costs nothing more.
	Recovery
)

// Step is one action of an operator, or of fate.
type Step struct {
	Name         string
	Kind         Kind
	Began, Ended Moment
	// Allowed is how long the timers and checks may take to react to a Failure, or to the repair of a Blunder.
	Allowed time.Duration
	Output  string // of its commands
	Err     string // empty if they succeeded
}

// Exchange is one request of a client, or its wait for the next part of a download.
type Exchange struct {
	Client string
	// Opens is true for the first exchange of a connection.
	Opens bool
	// Since is when the connection last worked. If the exchange opens it, that is Began.
	Since        Moment
	Began, Ended Moment
	Err          string // empty if the client was served
}

func (e Exchange) failed() bool { return e.Err != "" }

// Claim is what haldir says about the pair.
type Claim string

const (
	Unknown   Claim = "unknown"
	NotServed Claim = "not served"
	Served    Claim = "served" // but no other node is known to be ready
	Redundant Claim = "redundant"
)

// Reading is what one node says at one moment.
type Reading struct {
	At                   Moment
	Node                 string
	Started              Moment // when haldir was started on the node
	Status, Metrics, Log Claim
	Chat                 Claim  // of the last notification; empty if none are configured
	Verdict              string // the first line of the status
}

func (r Reading) claims() []Claim {
	return []Claim{r.Status, r.Metrics, r.Log, cmp.Or(r.Chat, r.Status)}
}

// Line is a line of the log of a host.
type Line struct {
	At   Moment
	Host string
	Text string
}

// stepAt returns the last step that has begun at a moment. The time before the first one counts as planned.
func (r Record) stepAt(at Moment) Step {
	current := Step{Name: "the start", Kind: Planned}
	for _, s := range r.Steps {
		if s.Began <= at {
			current = s
		}
	}
	return current
}
