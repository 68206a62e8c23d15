package acceptance

import (
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

// startupTime is how long a restarted server refuses connections. It outlasts the failure of its check.
const startupTime = 10 * time.Second

// drainsFailed reports whether a real server keeps its connections when it answers its check late, or with an error.
func (r recipe) drainsFailed() bool {
	return r.balances() && r.checksAnswers() && r.config.Services[0].Pool.OnFailure == config.DrainOnFailure
}

// deploy restarts one real server after the other, with the two commands of haldir in the loop of the manual.
func (c *cell) deploy() {
	loop := testenv.Commands(c, "docs/deploy.md", "haldir drain $server")
	commands := regexp.MustCompile(`haldir .*`).FindAllString(loop, -1)
	drain, undrain := commands[0], commands[1]
	for _, real := range c.reals {
		c.forServer(real, drain)
		real.server.Kill()
		starting := time.AfterFunc(startupTime, real.server.Start)
		c.forServer(real, undrain)
		if starting.Stop() {
			c.step.Omission = "undrain has not waited for " + real.Name
			real.startServer()
		}
	}
}

// forServer runs a command about a real server on the backup. Without a pair key, the master needs it too.
func (c *cell) forServer(real *host, command string) {
	addresses := strings.Join(slicesx.Map(real.ownAddresses(), netip.Addr.String), " ")
	script := fmt.Sprintf("server=%q; %s", addresses, command)
	c.run(c.backup, script)
	if !c.keyed {
		c.run(c.master, script)
	}
}

// stopGracefully lets a real server fail its check on purpose, and end when its connections have.
func (c *cell) stopGracefully() {
	real := c.victim()
	leaves := c.on(c.master).without(real).but(judge.Impaired).within(c.afterDeath())
	c.slip("a server announces its stop", leaves, func() { real.write("stopping", "") })
	c.slip("it stops", leaves, real.server.Kill)
	c.hurry()
	c.serverReturns("it starts", func() {
		testenv.Must(c, os.Remove(real.Disk+"/etc/stopping"))
		real.startServer()
	})
}
