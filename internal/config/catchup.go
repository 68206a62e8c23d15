package config

import (
	"cmp"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/forwarding"
)

const (
	// minCatchUp leaves time for the master to copy its connection table. The copy starts 2 s after the returning node
	// has its first health results, and a planned handover allows 5 s for the same copy.
	minCatchUp = 10 * time.Second
	// maxCatchUp keeps a very slow check from overruling the priorities for hours.
	maxCatchUp = 5 * time.Minute
)

// CatchUp returns how long a returning node needs to get fresh health results and the connection table for a virtual
// router. A sync group moves as one, so the services of all its members count. It's zero without the connection sync
// or without services, and if the wait could separate a VIP from its gateway.
func (c *Config) CatchUp(v VRRP) time.Duration {
	if c.Sync == nil || c.mayHaveSeparateGateway() {
		return 0
	}
	moving := map[string]bool{Block(v.Name): true}
	if group := c.GroupOf(v.Name); group != nil {
		for _, member := range group.Members {
			moving[member] = true
		}
	}

	var longest time.Duration
	for i := range c.Services {
		s := &c.Services[i]
		if !moving[s.VRRP] {
			continue
		}
		longest = max(longest, minCatchUp)
		for _, real := range s.Real {
			for _, check := range s.ChecksOf(real) {
				longest = max(longest, check.correctsWithin())
			}
		}
	}
	return min(longest, maxCatchUp)
}

// mayHaveSeparateGateway reports whether the real servers of a "nat" service may use a gateway that doesn't move with
// the service: its block has only one interface and no sync group, and there's another block. If one of the two waited
// longer than the other, replies would go to the wrong node until both had moved.
func (c *Config) mayHaveSeparateGateway() bool {
	usesNAT := make(map[string]bool)
	for i := range c.Services {
		if s := &c.Services[i]; s.Forward == forwarding.NAT {
			usesNAT[s.VRRP] = true
		}
	}
	return len(c.VRRP) > 1 && slices.ContainsFunc(c.VRRP, func(v VRRP) bool {
		return usesNAT[v.Name] && len(v.Interfaces()) == 1 && c.GroupOf(v.Name) == nil
	})
}

// correctsWithin returns how long a check needs to correct an outdated result, in either direction. Failed checks may
// run into their timeout, and the next one only starts after that.
func (c Check) correctsWithin() time.Duration {
	everyDown := cmp.Or(c.EveryDown, c.Every)
	everyDoubt := cmp.Or(c.EveryDoubt, c.Every)
	toUp := everyDown + time.Duration(c.Rise)*max(everyDoubt, c.Timeout)
	toDown := time.Duration(c.Fall) * (everyDoubt + c.Timeout)
	return max(toUp, toDown)
}
