package eligibility

import (
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/peermsg"
)

// CloudMove is the state of the addresses that a cloud moves to the master of a block.
type CloudMove struct {
	Here  bool // the cloud routes the addresses to this node, as far as is known
	Since time.Time
	// Problem is the reason why the last program failed, or empty. RetryAt is the time of the next attempt; zero if a
	// program is running.
	Problem string
	RetryAt time.Time
	// Successor is the node that has to take the addresses before this node hands over, or empty.
	Successor string
}

// Message returns the state for the other directors.
func (m CloudMove) Message(now time.Time) peermsg.CloudMove {
	out := peermsg.CloudMove{State: peermsg.Away, Successor: m.Successor}
	if m.Here {
		out.State = peermsg.Here
		return out
	}
	out.Problem = m.Problem
	if m.Problem != "" && m.RetryAt.After(now) {
		out.RetryInMS = m.RetryAt.Sub(now).Milliseconds()
	}
	return out
}

// cloudPending describes a master that does not have its addresses yet. The text is meant to follow the master's name
// in a sentence. It is empty if the master has the addresses, or if that is unknown. The argument ago is the age of the
// report.
func cloudPending(m peermsg.CloudMove, ago time.Duration) string {
	reportedDelay := time.Duration(m.RetryInMS) * time.Millisecond
	again := reportedDelay - ago
	switch {
	case m.State != peermsg.Away:
		return ""
	case m.Problem == "":
		return "is taking it"
	case again <= 0:
		return fmt.Sprintf("could not take it (%s) and is trying again", m.Problem)
	}
	seconds := (again + time.Second - 1) / time.Second // rounded up
	return fmt.Sprintf("could not take it (%s), next try in %d s", m.Problem, seconds)
}
