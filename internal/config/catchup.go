package config

import (
	"cmp"
	"time"
)

const (
	// minCatchUp leaves time for the master to copy its connection table. It starts 2 s after the returning node has its
	// first health results, and a planned handover allows 5 s for the same copy.
	minCatchUp = 10 * time.Second
	// maxCatchUp keeps a very slow check from overruling the priorities for hours.
	maxCatchUp = 5 * time.Minute
)

// CatchUp returns how long a returning node needs to get fresh health results and the connection table for a virtual
// router. A sync group moves as one, so the services of all its members count. It's zero without the connection sync
// or without services.
func (c *Config) CatchUp(v VRRP) time.Duration {
	if c.Sync == nil {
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

// correctsWithin returns how long a check needs to correct an outdated result, in either direction. Failed checks may
// run into their timeout, and the next one only starts after that.
func (c Check) correctsWithin() time.Duration {
	everyDown := cmp.Or(c.EveryDown, c.Every)
	everyDoubt := cmp.Or(c.EveryDoubt, c.Every)
	toUp := everyDown + time.Duration(c.Rise)*max(everyDoubt, c.Timeout)
	toDown := time.Duration(c.Fall) * (everyDoubt + c.Timeout)
	return max(toUp, toDown)
}
