package routed

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMasterWithoutFirewallLeavesPacketsAlone(t *testing.T) {
	runLingerPairs(t, map[string]func(*lingerPair){
		"linger and killed processes": (*lingerPair).clearsPathAgain,
		"firewall that starts later":  (*lingerPair).getsFirewallLater,
		"rp_filter drops adverts":     (*lingerPair).hasNoRouteToPeer,
	})
}

// awaitClearPath waits until no packet socket and no rule of haldir sees the packets of clients.
func (h *host) awaitClearPath() {
	h.Helper()
	h.awaitNoTraces()
	h.await("no packet socket for IP", func() (string, bool) {
		sockets := 0
		h.Do(func() error {
			sockets = testenv.IPPacketSockets(h.site)
			return nil
		})
		return fmt.Sprint(sockets), sockets == 0
	})
}

func (p *lingerPair) clearsPathAgain() {
	p.startServing("")
	p.one.awaitClearPath()
	old := p.clientsOf("one")
	p.one.command("failover", 0)
	old.finish()
	p.two.awaitClearPath()
	for _, role := range []supervisor.Role{supervisor.Director, supervisor.Speaker} {
		p.two.kill(role)
		p.two.awaitClearPath()
	}
}

// preemptAfter lets p.one take over from p.two, which a fault hits while its path is clear.
func (p *lingerPair) preemptAfter(fault func()) {
	config := lingerConfig("")
	config = strings.Replace(config, fmt.Sprintf(`, "%s/128"`, vips[1]), "", 1) // adverts over IPv6 might pass
	p.two.startHaldir(config)
	p.two.awaitState("master")
	p.two.awaitClearPath()
	fault()
	p.one.startHaldir(config)
	p.two.awaitState("backup")
}

// awaitState is like awaitRole, but needs no message of the other node.
func (h *host) awaitState(state string) {
	h.Helper()
	h.awaitStatus(state, func(s api.Status) bool { return string(s.Routers[0].State) == state })
}

func (p *lingerPair) getsFirewallLater() {
	p.preemptAfter(func() {
		p.two.nft("table inet late { chain in { type filter hook input priority 0; meta l4proto vrrp drop; }; }")
	})
	p.one.awaitRole("master")
	p.two.awaitRole("backup")
	for _, h := range []*host{p.one, p.two} {
		if log := strings.Join(h.haldir.Log(), "\n"); strings.Contains(log, "split brain") {
			p.Errorf("%s has seen a second master:\n%s", h.Name, log)
		}
	}
}

func (p *lingerPair) hasNoRouteToPeer() {
	p.preemptAfter(func() { p.two.ip("route flush table main") })
}
