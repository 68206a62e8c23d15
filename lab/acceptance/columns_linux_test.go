package acceptance

import (
	"fmt"
	"strings"
	"time"
)

// column is an event in the life of a pair. It ends with the preferred node as master.
type column struct {
	name string
	fits func(recipe) bool // nil if it fits all rows
	// old is true if the hosts begin with the last release.
	old  bool
	play func(*cell)
}

// crashes is how often a server dies in a loop.
const crashes = 6

var columns = []column{
	{name: "nothing", play: func(c *cell) {
		c.planned("nothing", func() {})
		c.planned("still nothing", func() {})
	}},
	{name: "failover", play: func(c *cell) {
		c.planned("failover", func() { c.run(c.master, "haldir failover") })
		c.planned("failback", func() { c.run(c.master, "haldir failback") })
	}},
	{name: "maintenance", play: func(c *cell) {
		c.planned("maintenance on", func() { c.run(c.master, "haldir maintenance on") })
		c.planned("maintenance off", func() { c.run(c.master, "haldir maintenance off") })
	}},
	{name: "restart", play: func(c *cell) {
		for _, h := range []*host{c.backup, c.master} {
			c.planned("stop "+h.Name, func() { c.check(h.haldir.Stop()) })
			c.planned("start "+h.Name, h.haldir.Start)
		}
	}},
	{name: "upgrade", old: true, play: func(c *cell) {
		for _, h := range []*host{c.backup, c.master} {
			install := "ln -sf '" + c.current + "' /usr/local/sbin/haldir"
			c.planned("upgrade "+h.Name, func() { c.run(h, install+"; haldir upgrade") })
		}
	}},
	{name: "reload", play: func(c *cell) {
		c.planned("reload both nodes", func() {
			c.reload(c.backup, c.edited("= 150", "= 160"))
			c.reload(c.master, c.edited("= 150", "= 160"))
		})
	}},
	{name: "drain", fits: recipe.balances, play: func(c *cell) {
		inEachService := func(command, flags string) {
			for _, service := range c.config.Services {
				c.run(c.master, fmt.Sprint(command, " ", service.Name, " ", c.reals[0].addresses[0], flags))
			}
		}
		c.planned("drain", func() { inEachService("haldir drain", fmt.Sprint(" --timeout ", c.life+hold)) })
		c.planned("undrain", func() { inEachService("haldir undrain", "") })
	}},
	{name: "drill", play: func(c *cell) {
		c.planned("drill failover", c.drill)
	}},

	{name: "crash", play: func(c *cell) {
		c.failure("the master crashes", c.takeover(), c.master.LosePower)
		c.recovery("it boots", c.master.boot)
	}},
	{name: "cable", play: func(c *cell) {
		c.failure("the master's cable is pulled", c.takeover(), func() { c.master.PullCable("eth0") })
		c.recovery("it is plugged in", func() { c.master.RestoreCable("eth0") })
	}},
	{name: "stall", play: func(c *cell) {
		c.failure("the master stalls for a second", c.takeover(), func() {
			c.master.haldir.Suspend()
			c.pause(time.Second)
			c.master.haldir.Resume()
		})
	}},
	{name: "server-dies", play: func(c *cell) {
		c.failure("a server dies", c.detection(), c.victim().server.Kill)
		c.recovery("it starts", c.victim().server.Start)
	}},
	{name: "server-hangs", play: func(c *cell) {
		c.failure("a server hangs", c.detection(), c.victim().hang)
		c.recovery("it continues", c.victim().server.Resume)
	}},
	{name: "server-off", fits: recipe.balances, play: func(c *cell) { // for a proxy, that is the crash
		c.failure("a real server loses power", c.detection(), c.victim().LosePower)
		c.recovery("it boots", c.victim().boot)
	}},
	{name: "server-loop", fits: recipe.balances, play: func(c *cell) {
		server := c.victim().server
		for range crashes {
			c.failure("a real server dies", c.detection(), server.Kill)
			c.hold = c.detection()
			c.recovery("it starts", server.Start)
			c.hold = readingPeriod
		}
		c.hold = hold
	}},
	{name: "proxy-loop", fits: recipe.proxies, play: func(c *cell) { // a healthy node has the address by then
		proxy := c.master.server
		c.failure("the master's proxy dies", c.detection(), proxy.Kill)
		c.recovery("it starts and dies again and again, and then stays", func() {
			for range crashes - 1 {
				proxy.Start()
				c.pause(1500 * time.Millisecond)
				proxy.Kill()
				c.pause(3 * time.Second)
			}
			proxy.Start()
		})
	}},

	{name: "master-closed", play: func(c *cell) {
		c.blunder("the port is closed on the master", func() { c.closePort(c.master) })
		c.recovery("it is opened", func() { c.openPort(c.master) })
	}},
	{name: "backup-closed", play: func(c *cell) {
		c.slip("the port is closed on the backup", func() { c.closePort(c.backup) })
		var refusal error
		c.slip("failover", func() { refusal = c.attempt(c.master, "haldir failover") })
		c.recovery("the port is opened", func() {
			c.openPort(c.backup)
			if refusal == nil {
				c.run(c.master, "haldir failback")
			}
		})
	}},
	{name: "backup-blind", fits: recipe.balances, play: func(c *cell) {
		routes := func(verb string) {
			for _, real := range c.reals {
				c.run(c.backup, fmt.Sprint("ip route ", verb, " unreachable ", real.addresses[0]))
			}
		}
		c.slip("the backup reaches no real server", func() { routes("add") })
		c.recovery("it reaches them", func() { routes("del") })
	}},
	{name: "bad-reload", play: func(c *cell) {
		c.slip("a reload is refused", func() {
			c.master.write("haldir.toml", c.edited("router_id", "ruoter_id"))
			c.run(c.master, "haldir reload && exit 1 || true")
		})
		c.recovery("the file is corrected", func() { c.reload(c.master, c.text) })
	}},
}

// edited returns the file of the recipe with one change.
func (s *site) edited(old, new string) string {
	if !strings.Contains(s.text, old) {
		s.Fatalf("the file has no %q", old)
	}
	return strings.Replace(s.text, old, new, 1)
}
