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
	delayed    bool   // a line has named preempt_delay
}

// next returns a line of progress, or "" if there is nothing new. The parameter unrestored is the result of Left.
func (p *recoveryProgress) next(s api.Status, unrestored string) string {
	age := s.At.Sub(s.Process(supervisor.Director).Since)
	if !s.At.IsZero() && age < hearingTimeout { // it may not know yet that the other node serves
		unrestored = "haldir is starting on " + s.Node
	}
	changed := unrestored != p.unrestored
	p.unrestored = unrestored
	left := delayLeft(s).Round(time.Second)
	switch {
	case left > 0 && !p.delayed:
		p.delayed = true
		return fmt.Sprintf("Waiting %v (preempt_delay) for %s to take the addresses back.", left, s.Node)
	case changed && left == 0:
		return fmt.Sprintf("Waiting for the pair to recover: %s.", strings.TrimSuffix(unrestored, "."))
	}
	return ""
}

// waitsForDelay is the reason of an api.Wait for preempt_delay.
const waitsForDelay = "higher"

// delayLeft returns how long preempt_delay still keeps this node from becoming master.
func delayLeft(s api.Status) (left time.Duration) {
	for _, r := range s.Routers {
		for _, n := range r.Nodes {
			if n.Node == s.Node && n.Wait != nil && n.Wait.Reason == waitsForDelay {
				left = max(left, n.Wait.Left.Duration())
			}
		}
	}
	return left
}
