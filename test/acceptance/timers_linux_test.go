package acceptance

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/track"
)

// These times follow the manual. None comes from a function of the product, where a mistake would widen the bound.

// immediately leaves an outage only the margin. To the judge, zero would mean that no connection may break.
const immediately = time.Nanosecond

// afterClosing is how long a master may keep the VIP once its firewall has closed the clients' port.
const afterClosing = 15 * time.Second

// afterHanging is how long a proxy that accepts nobody may keep the VIP.
const afterHanging = 4 * time.Second

// takeover returns how long the backup may take to replace a silent master.
func (r recipe) takeover() time.Duration {
	return 3*r.router().Interval + r.skew()
}

// skew returns how long the backup may take to replace a master that resigns.
func (r recipe) skew() time.Duration {
	v := r.router()
	return v.Interval * time.Duration(256-int(v.Priorities.Lowest())) / 256
}

// overlap returns how long a running master keeps the VIP after its successor has announced it. With a virtual MAC, it
// serves the packets that are still on their way.
func (r recipe) overlap() time.Duration {
	if r.router().VMAC {
		return 200 * time.Millisecond
	}
	return 0
}

// afterDeath returns how long the pair may take to replace a proxy or a real server that refuses connections.
func (r recipe) afterDeath() time.Duration {
	if r.tracksProcess() {
		return immediately + r.afterVerdict()
	}
	c := r.check()
	return c.Every + time.Duration(c.Fall-1)*everyDoubt(c) + r.afterVerdict()
}

// afterSilence is like afterDeath for one that does not answer.
func (r recipe) afterSilence() time.Duration {
	if r.declaresProxy() && !r.checksAnswers() {
		return afterHanging
	}
	c := r.check()
	return c.Every + time.Duration(c.Fall-1)*max(everyDoubt(c), c.Timeout) + c.Timeout + r.afterVerdict()
}

// afterVerdict returns the time from the failure of a check to its effect. Only a weight needs an election.
func (r recipe) afterVerdict() time.Duration {
	if r.proxies() && r.router().Track[0].Weight != 0 {
		return r.takeover()
	}
	return 0
}

// rise returns how long a server that works again may take to pass all its checks.
func (r recipe) rise() (longest time.Duration) {
	for _, c := range r.checks() {
		if c.Type == track.TypePort { // it returns as soon as the proxy accepts a connection
			c.Timeout = time.Second
		}
		longest = max(longest, c.Timeout+everyDown(c)+time.Duration(c.Rise-1)*everyDoubt(c))
	}
	return longest
}

// dampedRise is like rise for a real server that keeps failing.
func (r recipe) dampedRise() time.Duration {
	const mostDamping = 8
	c := r.check()
	return c.Every + time.Duration(mostDamping*c.Rise-1)*everyDoubt(c)
}

// comeback returns how long the preferred node may take to get the address again, or to be ready for it,
// once nothing is wrong with it.
func (r recipe) comeback() time.Duration {
	const listening = time.Second // after a boot, or when a link comes up
	return r.rise() + listening + r.router().PreemptDelay + r.takeover()
}

func everyDoubt(c config.Check) time.Duration { return cmp.Or(c.EveryDoubt, c.Every) }

func everyDown(c config.Check) time.Duration { return cmp.Or(c.EveryDown, c.Every) }

func TestBoundsAreTheTimesOfTheManual(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		row          string
		bound        func(recipe) time.Duration
		page, states string
		most         time.Duration
	}{
		{"quick-start", recipe.takeover, "README.md", "takes over 0.36 s after a crash", 365 * ms},
		{"quick-start", recipe.afterDeath, "docs/tracking.md", "| Exits or crashes | Immediately |", immediately},
		{"quick-start", recipe.afterSilence, "docs/tracking.md", "| Hangs | Within 4 s |", 4000 * ms},
		{"ufw", recipe.takeover, production, "a takeover after 0.36 s", 365 * ms},
		{"ufw", recipe.afterDeath, production, "a dead proxy immediately", immediately},
		{"ufw", recipe.afterSilence, production, "one that hangs within 4 s", 4000 * ms},
		{"ufw", func(recipe) time.Duration { return afterClosing }, "docs/reference/moves.md", "closes it. | 15 s |", 15000 * ms},
		{"dr", recipe.takeover, "docs/vrrp.md", "a takeover takes 3.6 s", 3650 * ms},
		{"dr", recipe.afterSilence, "docs/healthchecks.md", "a dead server leaves within about five seconds", 5000 * ms},
	} {
		if !strings.Contains(testenv.Page(t, c.page), c.states) {
			t.Errorf("%s no longer says %q", c.page, c.states)
		}
		if got := c.bound(pick(t, rows, c.row, row.String)[0].read(t)); got > c.most {
			t.Errorf("%s allows %v, but %s says %q", c.row, got, c.page, c.states)
		}
	}
}
