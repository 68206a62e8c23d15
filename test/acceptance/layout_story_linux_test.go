package acceptance

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

// story is the one event that every layout goes through, between its start and its stop.
var story = column{name: "story", brief: true, play: func(c *cell) {
	c.handOverAndBack()
	if c.layout.hasFirewall() {
		const restart = "nft delete table inet wall; sleep 2; " + startFirewall
		c.planned("the firewall restarts", c.on(c.master), c.command(c.master, restart))
	}
	c.loseServer()
	c.crashMaster()
	if !ignoresClosedPort(c.layout) {
		c.closeFrontPort()
	}
}}

// playLayout builds a layout, runs haldir check on each node, and plays the story unless the check fails.
func playLayout(t *testing.T, p place, versions programs) judge.Record {
	s := newSite(t, p, versions)
	s.buildLayout()
	var objections []string
	for _, h := range s.nodes() {
		if h.server != nil {
			h.awaitServer()
		}
		out, err := h.TryProgram("haldir", "check", "--director")
		if testsite.ExitStatus(err) != 0 {
			return judge.Record{Objections: []string{out}, Refused: true}
		}
		objections = append(objections, warningsIn(out)...)
	}
	for _, h := range s.nodes() {
		h.startHaldir()
	}

	c := &cell{site: s, column: p.column}
	if s.layout.has(threeEqual) {
		c.pause(2 * c.takeover())
		c.followVIP()
	}
	if !c.awaitHealth() {
		// Still let the clients try, so that the record shows what they see.
		c.column.play = func(c *cell) {
			c.planned("the start", c.on(c.master), func() { c.step.Omission = "the nodes don't become OK" })
		}
	}
	record := c.playColumn()
	record.Objections = objections
	return record
}

// warningsIn returns the warnings in the output of haldir check.
func warningsIn(output string) (warnings []string) {
	for line := range strings.Lines(output) {
		if _, text, found := strings.Cut(line, "warning: "); found {
			warnings = append(warnings, strings.TrimSpace(text))
		}
	}
	return warnings
}

func (c *cell) handOverAndBack() {
	if !c.layout.has(threeEqual) {
		c.failover()
		c.failback()
		return
	}
	for _, name := range []string{"failover", "another failover"} {
		c.planned(name, c.onSuccessor(), c.command(c.master, "haldir failover"))
		c.awaitSuccessor()
	}
}

func (c *cell) loseServer() {
	if c.proxies() {
		kill := func(h *host) { h.server.Kill() }
		cost := c.lossOf(c.master, c.afterDeath()+c.skew())
		c.loseMaster("the master's proxy dies", cost, c.overlap(), kill, "it starts", (*host).startServer)
		return
	}
	c.serverFails("a real server dies", c.afterDeath(), c.victim().server.Kill)
	c.serverReturns("it starts", c.startDeadServer)
}

// dropAdverts makes the switches drop all adverts for a number of milliseconds.
const dropAdverts = `nft 'add table bridge tie
	add set bridge tie lost { type inet_proto; flags timeout; elements = { vrrp timeout %dms }; }
	add chain bridge tie forward { type filter hook forward priority 0; }
	add rule bridge tie forward meta l4proto @lost drop'`

// crashMaster crashes the master and boots it again. On a real network, two equal backups then take over at the same
// moment, but these switches are too fast for that. So they drop the first adverts, and the next ones must settle it.
func (c *cell) crashMaster() {
	cost, crash := c.lossOf(c.master, c.takeover()), (*host).crash
	if c.layout.has(jobNodes) { // the master's server dies with it, which takes the health check a while to notice
		cost.Outage = max(cost.Outage, c.afterSilence())
		cost.Through, cost.Kept, cost.Lost = c.serversBehind(c.master), syncedAge, c.master.Name
	}
	if c.layout.has(threeEqual) && !c.layout.has(jobSNAT) {
		const release = time.Second // the loser keeps the VIP until the winner announces it, but no longer than this
		cost.Outage += c.router().Interval + release
		cost.Through = slices.Concat(cost.Through, c.serversBehind(c.backup), c.serversBehind(c.third))
		crash = func(h *host) {
			h.crash()
			c.Switches.Run(fmt.Sprintf(dropAdverts, c.takeover().Milliseconds()))
		}
	}
	c.loseMaster("the master crashes", cost, 0, crash, "it boots", (*host).boot)
}

// loseMaster plays a failure after which another node has to serve within cost.Outage, and then the repair. The
// lost master may keep the VIP for overlap longer.
func (c *cell) loseMaster(
	failure string, cost judge.Cost, overlap time.Duration, fail func(*host), recovery string, repair func(*host),
) {
	lost := c.master
	health := judge.Unsteady
	if c.layout.has(twoNodes) {
		health = judge.Exposed
	}
	replaced := c.on(c.backup)
	if c.layout.has(threeEqual) {
		replaced = c.onSuccessor()
	}
	if c.layout.has(jobNodes) {
		replaced = replaced.without(lost)
	}
	c.failure(failure, cost, replaced.but(health).within(cost.Outage+overlap), func() { fail(lost) })

	repaired := c.back()
	if c.layout.has(threeEqual) {
		c.awaitSuccessor()
		repaired = c.on(c.master).within(c.rise())
	}
	c.recovery(recovery, repaired, func() { repair(lost) })
}

// crash cuts a node's power. Its old namespace lives on, so the kernel doesn't report that a bridge has lost the VIP.
func (h *host) crash() {
	h.LosePower()
	for _, vip := range h.site.inServedFamilies(layoutVIP) {
		h.site.recorder.addAddressChange(h.Name, vip, false)
	}
}

// closeFrontPort closes the service's port on each node's eth0, and on the virtual MAC's interface if there is one.
func (c *cell) closeFrontPort() {
	// The proxy also listens on port 443. While that's open, haldir assumes that port 80 may be just for monitoring.
	closeIt := strings.NewReplacer("!= lo", "!= { lo, eth1, eth2 }", "80", "{ 80, 443 }").Replace(byHand.close)
	health := judge.Exposed
	if doubtsClosedPort(c.layout) {
		health = judge.Doubtful
	}
	closed := c.on(c.master).unserved().but(health)
	onEachNode := func(script string) func() {
		return func() {
			for _, h := range c.nodes() {
				c.run(h, script)
			}
		}
	}
	c.failure("the port is closed", c.totalOutage(0), closed, onEachNode(closeIt))
	opened := c.on(c.master)
	if c.layout.has(jobNodes) { // the nodes' checks of each other may have failed too
		opened = opened.within(c.rise())
	}
	c.recovery("it is opened", opened, onEachNode(byHand.open))
}

// onSuccessor returns the effect that the VIP moves to one of two equal backups. VRRP lets both take it, as long as one
// gives it up when it hears the other. Call awaitSuccessor after the step.
func (s *site) onSuccessor() effect { return s.on(s.backup).withDetour(0, 1) }

// awaitSuccessor watches the last step to its end, and then names the node that won as the one it had to lead to.
func (c *cell) awaitSuccessor() {
	c.watch()
	c.step = nil
	previous := c.master
	if c.followVIP(); c.master == previous {
		return // the step still expects the backup, so it fails
	}
	c.recorder.with(func(r *judge.Record) {
		expected := &r.Steps[len(r.Steps)-1].Effect
		expected.Holder = c.master.Name
		expected.Servers = c.serversBehind(c.master)
	})
}

// followVIP makes the node that holds the VIP the master, in a layout that has no preferred node.
func (c *cell) followVIP() {
	holders := c.record().Holders(c.recorder.now())
	for _, other := range []**host{&c.backup, &c.third} {
		if slices.Contains(holders, (*other).Name) {
			c.master, *other = *other, c.master
			return
		}
	}
}
