package drill

import (
	"fmt"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// recoveryProgress explains what a drill waits for after its fault.
type recoveryProgress struct {
	unrestored string // in the last line
	delayed    bool   // a line has named the delay
	// reconnected is when this node's interface came back up. It's zero for other faults.
	reconnected time.Time
}

// next returns a line of progress, or "" if there is nothing new. The parameter unrestored is the result of Left.
func (p *recoveryProgress) next(s api.Status, unrestored string) string {
	age := s.At.Sub(s.Process(supervisor.Director).Since)
	if !s.At.IsZero() && age < hearingTimeout { // it may not know yet that the other node serves
		unrestored = "haldir is starting on " + s.Node
	}
	// The same goes for a node that was cut off: its verdict may claim that nobody serves while the other node does.
	if !s.At.IsZero() && !s.Pair.Well() && s.At.Before(p.reconnected.Add(hearingTimeout)) {
		unrestored = s.Node + " is reconnecting to the other node"
	}
	changed := unrestored != p.unrestored
	p.unrestored = unrestored
	left, cause := delayLeft(s)
	left = left.Round(time.Second)
	switch {
	case left > 0 && !p.delayed:
		p.delayed = true
		return fmt.Sprintf("Waiting %v (%s) for %s to take the VIPs back.", left, cause, s.Node)
	case changed && left == 0:
		return fmt.Sprintf("Waiting for the pair to recover: %s.", strings.TrimSuffix(unrestored, "."))
	}
	return ""
}

// delays names the cause of each api.Wait that has a fixed length, by its reason.
var delays = map[string]string{"higher": "preempt_delay", "catching-up": "health results and the connection table"}

// delayLeft returns how long a fixed delay still keeps this node from becoming master, and its cause.
func delayLeft(s api.Status) (left time.Duration, cause string) {
	for _, r := range s.Routers {
		for _, n := range r.Nodes {
			if n.Node != s.Node || n.Wait == nil {
				continue
			}
			if name, fixed := delays[n.Wait.Reason]; fixed && n.Wait.Left.Duration() > left {
				left, cause = n.Wait.Left.Duration(), name
			}
		}
	}
	return left, cause
}
