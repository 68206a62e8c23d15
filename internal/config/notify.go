package config

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/secret"
)

// Notify lists the hooks to run when a virtual router, a group or a service changes its state.
type Notify struct {
	// On maps states to their hooks. NotifyStates and ServiceNotifyStates list the possible states.
	On map[string]NotifyHook
	// User is the user that runs the programs.
	User string
	// Timeout limits a program, and each attempt to reach a URL: 1s..5m. Zero means no limit for
	// programs.
	Timeout time.Duration
}

// NotifyHook is a program, a URL, or both.
type NotifyHook struct {
	Command secret.Command // absolute path and arguments, or nil
	URL     Secret         // may contain a token; may be empty
}

// NotifyStates returns the keys of Notify.On for a virtual router or a group. "any" stands for
// each of the states before it.
func NotifyStates() []string {
	return []string{"master", "backup", "fault", "stop", "any", "peer_lost", "peer_back", "verdict"}
}

// ServiceNotifyStates returns the keys of Notify.On for a service.
func ServiceNotifyStates() []string {
	return []string{"quorum_lost", "quorum_regained", "real_down", "real_up"}
}

// RunsRoleScript reports whether a virtual router or its sync group runs a script when this node's role changes.
func (c *Config) RunsRoleScript(v VRRP) bool {
	group := c.GroupOf(v.Name)
	return v.Notify.hasRoleScript() || (group != nil && group.Notify.hasRoleScript())
}

func (n *Notify) hasRoleScript() bool {
	hasScript := func(state string) bool { return n.On[state].Command != nil }
	return n != nil && slices.ContainsFunc([]string{"master", "backup", "fault", "any"}, hasScript)
}

// MayStartServers reports whether a virtual router has units or scripts, which may set the host up for clients only once
// this node is master. A backup that lacks a port or a route may then still have it as master.
func (c *Config) MayStartServers(v VRRP) bool { return len(v.Units) > 0 || c.RunsRoleScript(v) }
