package acceptance

import (
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

// column is an event in the life of a pair. Except for a peak, it ends with the preferred node as master.
type column struct {
	name string
	fits func(recipe) bool // nil if it fits all rows
	// old is true if the hosts begin with the last release.
	old bool
	// brief is true if no connection lasts more than 10 s, as with the keepalive_time that the manual asks for.
	brief bool
	// hangs is true if a server is suspended.
	hangs bool
	// movesFlows is true if a real server that works leaves the pool of a UDP service.
	movesFlows bool
	play       func(*cell)
}

func (c column) String() string { return c.name }

// crashes is how often a server dies in a loop.
const crashes = 6

var columns = []column{
	{name: "nothing", play: func(c *cell) {
		c.planned("nothing", c.on(c.master), func() {})
		c.planned("still nothing", c.on(c.master), func() {})
	}},
	{name: "failover", play: func(c *cell) {
		c.failover()
		c.failback()
	}},
	{name: "maintenance", play: func(c *cell) {
		c.planned("maintenance on", c.on(c.backup).but(judge.Exposed), c.command(c.master, "haldir maintenance on"))
		c.rejoins(c.planned, "maintenance off", c.command(c.master, "haldir maintenance off"))
	}},
	{name: "restart", play: func(c *cell) {
		c.planned("stop the backup", c.on(c.master).but(judge.Exposed), func() { c.expectSuccess(c.backup.haldir.Stop()) })
		c.planned("start it", c.on(c.master), c.backup.haldir.Start)
		c.planned("stop the master", c.on(c.backup).but(judge.Exposed), func() { c.expectSuccess(c.master.haldir.Stop()) })
		c.rejoins(c.planned, "start it", c.master.haldir.Start)
	}},
	{name: "upgrade", old: true, play: func(c *cell) {
		c.planned("upgrade the backup", c.on(c.master), func() { c.upgrade(c.backup) })
		c.planned("upgrade the master", c.on(c.master), func() { c.upgrade(c.master) })
	}},
	{name: "reload", play: func(c *cell) {
		if c.proxies() {
			c.planned("a reload adds an address, which the clients use", c.on(c.master), c.addAddress)
		} else {
			c.planned("a reload gives a server no weight", c.on(c.master).without(c.reals[0]), c.takeWeight)
		}
	}},
	{name: "drain", fits: recipe.balances, brief: true, movesFlows: true, play: func(c *cell) {
		c.planned("a rolling deployment", c.on(c.master), c.deploy)
	}},
	{name: "server-stops", fits: recipe.drainsFailed, brief: true, movesFlows: true, play: (*cell).stopGracefully},
	{name: "drill", play: func(c *cell) {
		c.planned("drill failover", c.on(c.master).withDetour(2, 2), c.drill)
	}},

	{name: "crash", play: func(c *cell) {
		c.masterFails("the master crashes", c.master.LosePower)
		c.rejoins(c.recovery, "it boots", c.master.boot)
	}},
	{name: "cable", play: func(c *cell) {
		c.masterFails("the master's cable is pulled", func() { c.master.PullCable("eth0") })
		c.rejoins(c.recovery, "it is plugged in", func() { c.master.RestoreCable("eth0") })
	}},
	{name: "stall", play: func(c *cell) {
		const name = "the master stalls for a second"
		stall := func() {
			c.master.haldir.Suspend()
			c.pause(time.Second)
			c.master.haldir.Resume()
		}
		if c.takeover() > time.Second {
			c.slip(name, c.on(c.master), stall)
			return
		}
		// The kernel of the master may keep the address meanwhile, so that its return is no move.
		returns := c.on(c.master).withDetour(1, 2).within(c.takeover())
		cost := c.lossOf(c.master, c.takeover())
		cost.Kept = time.Nanosecond // a connection of any age may wait, but must not break
		c.failure(name, cost, returns, stall)
	}},
	{name: "server-dies", play: func(c *cell) {
		c.serverFails("a server dies", c.afterDeath(), c.victim().server.Kill)
		if c.onlyScript() { // the verdict does not warn the operator
			stays := c.on(c.backup).but(c.afterProxyFailure())
			c.slip("a failover is refused", stays, func() { c.expectRefusal(c.backup, "haldir failover", 1, "is down") })
			c.hurry()
		}
		c.serverReturns("it starts", c.startDeadServer)
	}},
	{name: "server-hangs", hangs: true, play: func(c *cell) {
		c.serverFails("a server hangs", c.afterSilence(), func() {
			c.step.Cost.Drains = c.drainsFailed()
			c.victim().hang()
		})
		c.serverReturns("it continues", c.victim().server.Resume)
	}},
	{name: "server-off", fits: recipe.balances, play: func(c *cell) { // for a proxy, that is the crash
		c.serverFails("a real server loses power", c.afterSilence(), c.victim().LosePower)
		c.serverReturns("it boots", c.victim().boot)
	}},
	{name: "server-loop", fits: recipe.balances, play: func(c *cell) {
		real := c.victim()
		for range crashes - 1 {
			c.serverFails("a real server dies", c.afterDeath(), real.server.Kill)
			c.hurry()
			c.recovery("it starts", c.on(c.master), real.startServer)
			c.hurry()
		}
		c.serverFails("it dies for the last time", c.afterDeath(), real.server.Kill)
		c.hurry()
		c.recovery("it starts", c.on(c.master).with(real).within(c.dampedRise()), real.startServer)
	}},
	{name: "proxy-loop", fits: recipe.proxies, play: func(c *cell) { // a healthy node has the address by then
		proxy := c.master.server
		c.serverFails("the master's proxy dies", c.afterDeath(), proxy.Kill)
		c.serverReturns("it starts and dies again and again, and then stays", func() {
			for range crashes - 1 {
				proxy.Start()
				c.pause(1500 * time.Millisecond)
				proxy.Kill()
				c.pause(3 * time.Second)
			}
			c.master.startServer()
		})
	}},
	{name: "failover-dies", play: func(c *cell) {
		c.failover()
		c.hurry()
		if c.proxies() {
			c.proxyFails("the successor's proxy dies", c.backup, c.master, c.afterDeath(), c.backup.server.Kill)
			c.recovery("it starts", c.on(c.master), c.backup.startServer)
			return
		}
		real := c.victim()
		c.realServerFails("a real server dies", c.backup, c.afterDeath(), real.server.Kill)
		c.recovery("it starts", c.on(c.backup).with(real).within(c.rise()), c.startDeadServer)
		c.hurry()
		c.failback()
	}},
	{name: "peak", movesFlows: true, play: func(c *cell) {
		if c.proxies() {
			c.peakAtProxies()
		} else {
			c.peakAtRealServers()
		}
	}},

	{name: "master-closed", play: func(c *cell) {
		const name = "the port is closed on the master"
		closeIt := func() { c.closePort(c.master) }
		openIt := func() { c.openPort(c.master) }
		if c.onlyScript() {
			c.failure(name, c.totalOutage(0), c.on(c.master).unserved().but(judge.Unseen), closeIt)
			c.recovery("it is opened", c.on(c.master), openIt)
			return
		}
		// The firewall may also drop the packets of the connections that linger behind it.
		cost := judge.Cost{Outage: afterClosing, Through: c.serversBehind(c.master), Drains: true}
		c.failure(name, cost, c.on(c.backup).but(judge.Exposed).within(afterClosing), closeIt)
		c.recovery("it is opened", c.on(c.backup), openIt)
		c.failback()
	}},
	{name: "backup-closed", play: func(c *cell) {
		stays := c.on(c.master).but(c.withClosedPort())
		c.slip("the port is closed on the backup", stays, func() { c.closePort(c.backup) })
		if !c.onlyScript() {
			c.slip("a failover is refused", stays, func() { c.expectRefusal(c.master, "haldir failover", 1, "80") })
			c.hurry()
		}
		c.recovery("the port is opened", c.on(c.master), func() { c.openPort(c.backup) })
	}},
	{name: "backup-blind", fits: recipe.balances, play: func(c *cell) {
		routes := func(verb string) {
			for _, real := range c.reals {
				for _, address := range real.ownAddresses() {
					c.run(c.backup, fmt.Sprint("ip route ", verb, " unreachable ", address))
				}
			}
		}
		c.slip("the backup reaches no real server", c.on(c.master).but(judge.Exposed), func() { routes("add") })
		c.recovery("it reaches them", c.on(c.master), func() { routes("del") })
	}},
	{name: "bad-reload", play: func(c *cell) {
		c.slip("a reload is refused", c.on(c.master).but(judge.Impaired), func() {
			c.master.write("haldir.toml", c.edited("router_id", "ruoter_id"))
			c.expectRefusal(c.master, "haldir reload", 2, "ruoter_id")
		})
		c.recovery("the file is corrected", c.on(c.master), func() { c.reload(c.master, c.text) })
	}},
}
