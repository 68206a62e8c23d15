package acceptance

import (
	"time"

	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

// These steps are shared by several columns.

// back returns the effect that the preferred node takes the address again by itself.
func (c *cell) back() effect { return c.on(c.master).within(c.comeback()) }

// rejoins is a step that makes the preferred node fit again, and that ends with it as master. Without preemption, the
// address has to stay where it is until the operator asks for it.
func (c *cell) rejoins(step func(string, effect, func()), name string, action func()) {
	if c.router().Preempt {
		step(name, c.back(), action)
		return
	}
	step(name, c.on(c.backup).within(c.comeback()), action)
	c.failback()
}

func (c *cell) failover() {
	c.planned("failover", c.on(c.backup), c.command(c.master, "haldir failover"))
}

func (c *cell) failback() {
	back := c.on(c.master).within(c.overlap())
	c.planned("failback", back, c.command(c.master, "haldir failback"))
}

// masterFails is a failure that silences the master.
func (c *cell) masterFails(name string, action func()) {
	replaced := c.on(c.backup).but(judge.Exposed).within(c.takeover())
	c.failure(name, c.lossOf(c.master, c.takeover()), replaced, action)
}

// proxyFails is a failure of a node's proxy, after which the other node has to serve within a time.
func (c *cell) proxyFails(name string, node, other *host, outage time.Duration, action func()) {
	replaced := c.on(other).but(c.afterProxyFailure()).within(outage)
	c.failure(name, c.lossOf(node, outage), replaced, action)
}

// realServerFails is a failure of the victim, which has to leave the pool of a node within a time.
func (c *cell) realServerFails(name string, node *host, outage time.Duration, action func()) {
	leaves := c.on(node).without(c.victim()).but(judge.Impaired).within(outage)
	c.failure(name, c.lossOf(c.victim(), outage), leaves, action)
}

// serverFails is a failure of the victim's server while the preferred node is master.
func (c *cell) serverFails(name string, outage time.Duration, action func()) {
	if c.proxies() {
		c.proxyFails(name, c.master, c.backup, outage, action)
	} else {
		c.realServerFails(name, c.master, outage, action)
	}
}

// serverReturns ends what serverFails has begun.
func (c *cell) serverReturns(name string, action func()) {
	if c.proxies() {
		c.rejoins(c.recovery, name, action)
	} else {
		c.recovery(name, c.on(c.master).with(c.victim()).within(c.rise()), action)
	}
}
