package judge

import "time"

// Step is one operator action or injected failure. All its times are those that the manual gives, without a margin.
type Step struct {
	Name         string
	Kind         Kind
	Cost         Cost
	Effect       Effect
	Began, Ended Moment
	Output       string // of its commands
	Err          string // empty if they succeeded
	Omission     string // what they should have done and have not, apart from the Effect
}

// Kind says which rule limits the cost of a step.
type Kind int

const (
	// Planned work logs no warning, and its command succeeds.
	Planned Kind = iota + 1
	// A Failure reaches the clients.
	Failure
	// A Slip is a mistake or a failure that must not reach the clients.
	Slip
	// A Recovery follows a failure or a slip.
	Recovery
)

// Cost is what a step may cost the clients. The zero value allows nothing.
type Cost struct {
	// Outage is for how long new connections may fail.
	Outage time.Duration
	// UntilRepair is true if nothing but the next step ends the outage. Outage counts from there.
	UntilRepair bool
	// Through lists the servers whose open connections pass the failed part. They may wait or break.
	Through []string
	// Kept is the age from which such a connection may only wait. If it is zero, the recipe promises to keep none.
	Kept time.Duration
	// Lost is a server in Through whose connections may break despite Kept, because it has failed too.
	Lost string
	// Drains is true if such a connection may also wait for the next step, because the pool does not cut it.
	Drains bool
	// Delay is how much later each answer may come, up to the end of the next step.
	Delay time.Duration
	// MovesFlows is true if UDP flows change their server, which may cost the datagram that is under way.
	MovesFlows bool
	// MovesBreak is true if each move of the VIP may break all open connections.
	MovesBreak bool
	// MovesKeep is the age from which a connection has to survive such a move anyway. If it is zero, none has to.
	MovesKeep time.Duration
	// MovesOnly is the only server whose open connections such a move may break. If it's empty, that's every server.
	MovesOnly string
}

// Effect is the state to which a step leads, and which lasts until the next one.
type Effect struct {
	// Within is the time from the end of the step to that state.
	Within time.Duration
	// Holder is the only node that holds the VIP. If it is empty, the VIP may be on either node.
	Holder string
	// Detour is how often the VIP moves, apart from the one move that takes it to the Holder.
	Detour Range
	// Servers are those that may answer new connections.
	Servers []string
	// Newcomer is one of them that has to answer in time. A scheduler may leave out each of the others.
	Newcomer string
	Health   Health
}

// Range is an inclusive range of counts.
type Range struct{ Least, Most int }

// Health is what the nodes have to report of the pair.
type Health string

const (
	// Sound: all nodes say OK.
	Sound Health = "OK"
	// Impaired: all nodes say that the pair is redundant, and one of them warns.
	Impaired Health = "redundant with a warning"
	// Unsteady: all nodes say that the pair is redundant, while warnings come and go.
	Unsteady Health = "redundant"
	// Exposed: no node says that the pair is redundant.
	Exposed Health = "not redundant"
	// Doubtful is like Impaired, but clients aren't served, and haldir can't tell whether they need the failed part.
	Doubtful Health = "in doubt, with a warning"
	// Panicking: all nodes say "not served", because no server passes its check. Clients may still get late answers.
	Panicking Health = "not served, in a panic"
	// Unseen: the manual says that haldir cannot see what has happened.
	Unseen Health = "unseen"
)
