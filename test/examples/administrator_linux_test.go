//go:build machines

package examples

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// administer gives the master and one real server the routine commands of their system, and holds the manual to its
// table of these commands.
func (p *production) administer() {
	for _, command := range slices.Concat(p.system.reloads, p.system.briefRemovals, p.system.routine) {
		run := func() {
			p.onEach("web1,rs1", command)
			p.Logf("web1,rs1# %s", command)
		}
		switch {
		case p.needsMaintenance(command) && slices.Contains(p.system.briefRemovals, command):
			p.runHarmless(command, func() { p.runUnprepared(run) }) // only new connections may fail
			p.runInMaintenance(command, run)
		case p.needsMaintenance(command):
			p.runUnprepared(run)
			p.runInMaintenance(command, run)
		case slices.Contains(p.system.reloads, command):
			p.runHarmless(command, func() { p.withSlowFirewall(run) })
		default:
			p.runHarmless(command, run)
		}
	}
}

// withSlowFirewall allows for emulation, in which a reload closes the firewall for about 10 s instead of 0.2 s. The
// advert interval grows by the same factor, and new connections may time out.
func (p *production) withSlowFirewall(reload func()) {
	const slowdown = 50
	p.onEach("web1,rs1", "pgrep -x firewalld | xargs -r renice -n -15 -p") // firewall-cmd waits only 25 s for it
	p.setInterval(slowdown * 100 * time.Millisecond)
	p.unplanned(reload)
	p.setInterval(*intervalFlag)
}

func (p *production) setInterval(interval time.Duration) {
	p.awaitHealth()
	p.web1.setKeys(testsite.ConfigPath, "[[vrrp]]", fmt.Sprintf("interval = %q\n", interval))
	p.web1.run("haldir reload --pair; haldir confirm")
	p.expectLastingService()
}

// needsMaintenance looks a command up in the table.
func (p *production) needsMaintenance(command string) bool {
	for line := range strings.Lines(testenv.Page(p, "docs/operation.md")) {
		if strings.HasPrefix(line, "|") && strings.Contains(line, "`"+command+"`") {
			return strings.Contains(line, "`haldir maintenance on`")
		}
	}
	p.Fatalf("the table in docs/operation.md lacks %s", command)
	return false
}

// runHarmless runs a command that must move nothing, and cost no client anything.
func (p *production) runHarmless(command string, run func()) {
	const transitions = "curl -fsS --noproxy '*' http://web{1,2}:9512/metrics | grep ^haldir_vrrp_transitions_total"
	before := p.monitor.run(transitions)
	p.planned(command, func() {
		run()
		p.expectLastingService()
	})
	if after := p.monitor.run(transitions); after != before {
		p.Fatalf("%s has changed a role. Before:\n%s\nAfter:\n%s", command, before, after)
	}
}

// runUnprepared runs a command against the advice of the manual. The pair must recover by itself.
func (p *production) runUnprepared(run func()) {
	p.unplanned(func() {
		run()
		p.awaitHealth()
	})
	p.expectLastingService()
}

// runInMaintenance runs a command as the manual advises.
func (p *production) runInMaintenance(command string, run func()) {
	rs1 := p.withOwnServers("192.0.2.11")
	p.web1.run("haldir drain --timeout 10s " + rs1)
	p.planned(command+" in maintenance", func() {
		p.web1.run("haldir maintenance on")
		run()
		p.web1.run("haldir maintenance off; haldir undrain --wait " + rs1)
		p.expectLastingService()
	})
}

// expectLastingService opens connections for as long as a health check needs to fail, because until then the status may
// describe the past. Then it waits until the status is OK.
func (p *production) expectLastingService() {
	const fall = 3
	requests := (fall + 1) * checkInterval().Seconds()
	p.monitor.run(fmt.Sprintf("curl -fsS --noproxy '*' -m 10 --fail-early --rate 1/s -H 'Connection: close' "+
		"'http://192.0.2.100/?[1-%.f]'", requests))
	p.awaitHealth()
}
