package eligibility

import (
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/peermsg"
)

// Moved is the state of the addresses that a cloud moves to the master of a block.
type Moved struct {
	Here  bool // the cloud routes the addresses to this node, as far as is known
	Since time.Time
	// Problem is the reason why the last program failed, or empty. Again is the time of the next attempt; zero if a
	// program is running.
	Problem string
	Again   time.Time
	// Asks is the node that has to take the addresses before this node hands over, or empty.
	Asks string
}

// Message returns the state for the other directors.
func (m Moved) Message(now time.Time) peermsg.Move {
	out := peermsg.Move{State: peermsg.Away, Asks: m.Asks}
	if m.Here {
		out.State = peermsg.Here
		return out
	}
	out.Problem = m.Problem
	if m.Problem != "" && m.Again.After(now) {
		out.Again = m.Again.Sub(now).Milliseconds()
	}
	return out
}

// cloudPending describes a master that does not have its addresses yet. The text is meant to follow the master's name
// in a sentence. It is empty if the master has the addresses, or if that is unknown. The argument ago is the age of the
// report.
func cloudPending(m peermsg.Move, ago time.Duration) string {
	reportedDelay := time.Duration(m.Again) * time.Millisecond
	again := reportedDelay - ago
	switch {
	case m.State != peermsg.Away:
		return ""
	case m.Problem == "":
		return "is taking it"
	case again <= 0:
		return fmt.Sprintf("could not take it (%s), and tries again", m.Problem)
	}
	seconds := (again + time.Second - 1) / time.Second // rounded up
	return fmt.Sprintf("could not take it (%s), next try in %d s", m.Problem, seconds)
}
