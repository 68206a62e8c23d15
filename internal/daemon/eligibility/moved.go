package eligibility

import (
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/peermsg"
)

// CloudMove is this node's progress in getting the cloud provider to route a block's VIPs to it. The programs in the
// block's move setting do that work.
type CloudMove struct {
	// Here is true if the cloud routes the VIPs to this node, as far as we know.
	Here  bool
	Since time.Time
	// Problem is why the last program failed, or empty. RetryAt is when the next attempt starts, or zero while a
	// program is running.
	Problem string
	RetryAt time.Time
	// Successor is the node that has to take the VIPs from the cloud before this node hands over, or empty.
	Successor string
}

// Message converts m to the form that's sent to the other nodes in status messages.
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

// cloudPending describes a node to which the cloud doesn't route the VIPs yet, in words that follow the node's name in
// a sentence. It returns "" if the VIPs have arrived, or if that's unknown. ago is the age of the report m.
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
