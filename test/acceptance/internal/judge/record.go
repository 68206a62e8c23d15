// Package judge applies the rules of the acceptance table to the record of one cell. It knows neither recipes nor
// events, so no cell can have rules of its own.
package judge

import (
	"cmp"
	"time"
)

// Moment is the time since the beginning of a cell.
type Moment = time.Duration

// Period is the time between two moments.
type Period struct{ From, Until Moment }

func instant(at Moment) Period { return Period{From: at, Until: at} }

func (p Period) length() time.Duration  { return p.Until - p.From }
func (p Period) has(at Moment) bool     { return p.From <= at && at <= p.Until }
func (p Period) overlaps(q Period) bool { return p.From <= q.Until && q.From <= p.Until }

// Record is all that happened in a cell. Each list but that of the exchanges is in the order of time.
type Record struct {
	// Watched is the time in which the clients ran. It begins when the pair is first OK. Machines start one after the
	// other, so they may warn until then.
	Watched   Period
	Machine   Machine
	Steps     []Step
	Exchanges []Exchange
	Addresses []AddressChange
	Readings  []Reading
	Log       []Line
	// Leftovers lists how the hosts differ, after the last stop, from their state before the first start.
	Leftovers []string
	// Objections are the warnings of haldir check before the start, or its output if it Refused the config. Only the
	// generated layouts run that check.
	Objections []string
	Refused    bool
}

// Steady is the name of the client that opens connections at a steady rate, without waiting for the last one.
const Steady = "steady"

// Exchange is one request of a client, or its wait for the next part of a download.
type Exchange struct {
	Client string
	IPv6   bool
	// Server is the host whose proxy or web server has answered on this connection. It is empty if none has.
	Server string
	// Opens is true for the first exchange of a connection.
	Opens bool
	// InFlow is true for a datagram whose predecessor was answered.
	InFlow bool
	// Opened is when the connection began, and Since when it last worked. If the exchange opens it, both are Began.
	Opened, Since Moment
	Began, Ended  Moment
	Err           string // empty if the client was served
}

func (e Exchange) failed() bool { return e.Err != "" }

// AddressChange says that a node's kernel has gained or lost the VIP.
type AddressChange struct {
	At   Moment
	Node string
	Has  bool
	IPv6 bool
}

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
	OK                   bool   // the status has no problem either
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

// span returns the time from the beginning of the step with this index to that of the next.
func (r Record) span(i int) Period {
	if i+1 < len(r.Steps) {
		return Period{From: r.Steps[i].Began, Until: r.Steps[i+1].Began}
	}
	return Period{From: r.Steps[i].Began, Until: r.Watched.Until}
}
