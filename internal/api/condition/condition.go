// Package condition decides how healthy each row of the status looks. The status page and haldir status both use it,
// so they always agree. It reads only the typed fields of an api.Status, never its sentences.
package condition

import (
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// Level is how much attention a row needs.
type Level int

// The levels, from best to worst.
const (
	Healthy  Level = iota
	Degraded       // amber: the node is in maintenance, still starting, impaired, or in an unknown state
	Failed         // red: the node can't serve
)

// Condition is the health of one node, for one virtual router or [[anycast]] block.
type Condition struct {
	Level Level
	// Role is what the node does, such as "backup" or "maintenance".
	Role string
	// Flag marks a problem without relying on color. It's empty if the node is healthy, or if Role already says it all.
	Flag string
	// Why explains the problem. It may be empty if Role already does.
	Why string
}

// The usual flags.
const (
	flagFailed   = "can't serve"
	flagDegraded = "degraded"
)

// Label returns the role and its flag, as in "backup (can't serve)".
func (c Condition) Label() string {
	if c.Flag == "" {
		return c.Role
	}
	return c.Role + " (" + c.Flag + ")"
}

// Active reports whether it's the node's job to serve the VIPs right now.
func (c Condition) Active() bool {
	return c.Role == string(vrrpstate.Master) || c.Role == string(api.AnycastOffered)
}

// PastFailure returns the failure to show under the verdict, or nil. During an outage, it would only repeat the verdict.
func PastFailure(s api.Status) *api.Failure {
	if s.Pair.State == api.PairNotServed {
		return nil
	}
	return s.LastFailure
}

// problem is one thing that's wrong with a node. An empty flag stands for the usual one of its level.
type problem struct {
	level     Level
	flag, why string
}

// add records a problem, unless the node already has one that's at least as bad.
func (c *Condition) add(p problem) {
	if p.level <= c.Level {
		return
	}
	c.Level = p.level
	c.Why = p.why
	switch {
	case p.flag != "":
		c.Flag = p.flag
	case p.level == Failed:
		c.Flag = flagFailed
	default:
		c.Flag = flagDegraded
	}
}
