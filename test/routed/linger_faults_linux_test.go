package routed

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestLingerWithFaults(t *testing.T) {
	runLingerPairs(t, map[string]func(*lingerPair){
		"failed tracker":               func(p *lingerPair) { p.losesUplink("") },
		"failed tracker with a weight": func(p *lingerPair) { p.losesUplink(", weight = -100") },
		"file, then a failed tracker":  (*lingerPair).isSwitchedOff,
		"link that returns":            (*lingerPair).losesLinkForAMoment,
		"pause of the first node":      (*lingerPair).pausesFirstNode,
		"pause of the second node":     func(p *lingerPair) { p.pausesSecondNode("preempt = false") },
		"pause after a failover":       func(p *lingerPair) { p.pausesSecondNode("preempt = true") },
		"link that flaps":              (*lingerPair).hasFlappingLink,
		"dead uplink, second network":  (*lingerPair).losesOneOfTwoNetworks,
		"port that filters sources":    (*lingerPair).hasFilteredPort,
		"no route to the clients":      (*lingerPair).hasNoRouteBack,
		"route on another interface":   (*lingerPair).answersOnAnotherInterface,
	})
}

// startServing starts a talker and haldir on both nodes, with a linger and further keys. Both have an interface uplink.
func (p *lingerPair) startServing(keys string) {
	for _, h := range []*host{p.one, p.two} {
		h.addIsland("uplink")
		h.startTalker(anyAddress)
	}
	p.start(longLinger+keys, longLinger+keys)
}

// awaitLog waits for a line of haldir's log with a level and a text.
func (h *host) awaitLog(level, text string) {
	h.Helper()
	h.await(level+" "+text, func() (string, bool) {
		log := h.haldir.Log()
		for _, line := range log {
			if strings.Contains(line, level) && strings.Contains(line, text) {
				return line, true
			}
		}
		return strings.Join(log, "\n"), false
	})
}

// wantEachBroken checks that the next request of each client fails, without a timeout.
func (s *site) wantEachBroken(all []conversation) {
	s.Helper()
	for _, c := range all {
		if name, err := c.ask(); !errors.Is(err, syscall.ECONNRESET) {
			s.Errorf("the connection to %s: answer %q, error %v, want a reset", c.RemoteAddr(), name, err)
		}
	}
}

func (p *lingerPair) losesUplink(weight string) {
	p.startServing(fmt.Sprintf("track = [{ interface = 'uplink'%s }]", weight))
	idle := p.open(talkPort, "one")
	p.one.ip("link set uplink down")
	p.wantReset(idle)
	p.wantNewConnectionsAt("two")
	p.one.awaitNoTraces()
	p.two.awaitNoTraces()
}

// isSwitchedOff hands over by a file. The tracker that fails later stands for a proxy that stops gracefully.
func (p *lingerPair) isSwitchedOff() {
	p.startServing("track = [{ interface = 'uplink' }, { file = '/run/off', up_when = 'absent' }]")
	old := p.clientsOf("one")
	p.one.Write("/run/off", "", 0o644)
	p.one.awaitLingering(lingering)
	p.one.ip("link set uplink down")
	p.one.awaitStatus("the failed tracker", func(s api.Status) bool {
		return s.Routers[0].Trackers[0].State == "down"
	})
	p.one.awaitLingering(lingering)
	old.finish()
}

// losesLinkForAMoment lets the old master return while it relays, so it has to recognise its own connections.
func (p *lingerPair) losesLinkForAMoment() {
	p.startServing("")
	idle := p.open(talkPort, "one")
	p.one.PullCable("eth0")
	p.two.awaitRole("master")
	recent := p.clientsOf("two")
	p.one.RestoreCable("eth0")
	p.one.awaitRole("master")
	p.two.awaitLingering(lingering)
	testenv.Must(p.T, askAll(idle))
	recent.finish()
}

// pausesFirstNode freezes the preferred node, whose stand-in then lingers without having been paused.
func (p *lingerPair) pausesFirstNode() {
	p.startServing("max_pause = '10s'\npreempt = false")
	old := p.clientsOf("one")
	p.one.haldir.Suspend()
	p.two.awaitRole("master")
	recent := p.clientsOf("two")
	p.one.haldir.Resume()
	p.two.awaitStatus("three seconds of the linger", func(s api.Status) bool {
		return len(s.Lingers) == 1 && s.Lingers[0].Left.Duration() < 57*time.Second
	})
	p.wantNewConnectionsAt("one")
	recent.finish()
	old.finish()
}

// pausesSecondNode freezes a master that can't preempt, so the other node has to give the VIPs back.
func (p *lingerPair) pausesSecondNode(keys string) {
	p.startServing("max_pause = '10s'\n" + keys)
	p.one.command("failover", 0)
	p.two.awaitRole("master")
	old := p.clientsOf("two")
	p.two.haldir.Suspend()
	p.one.awaitRole("master")
	p.two.haldir.Resume()
	p.one.awaitLog("WARN", "back from a pause")
	p.one.awaitRole("backup")
	p.one.awaitNoTraces()
	p.two.awaitNoTraces()
	p.wantNewConnectionsAt("two")
	old.finish()
}

func (p *lingerPair) hasFlappingLink() {
	p.startServing("max_pause = '10s'\npreempt_delay = '5s'")
	loseCarrier := func() {
		p.one.PullCable("eth0")
		p.two.awaitRole("master")
		p.one.RestoreCable("eth0")
	}
	old := p.clientsOf("one")
	loseCarrier()
	p.one.awaitRole("master")
	p.two.awaitRole("backup")
	old.finish()

	idle := p.open(talkPort, "one")
	loseCarrier()
	p.one.awaitLog("WARN", "the link is flapping")
	p.wantEachBroken(idle)
}

// addInnerNetwork connects the nodes by a second network.
func (p *lingerPair) addInnerNetwork() {
	p.one.Plug("eth1", "inner", "10.1.0.2/24")
	p.two.Plug("eth1", "inner", "10.1.0.3/24")
}

// losesOneOfTwoNetworks leaves the master its carrier, so it stays master and says so on the second network.
func (p *lingerPair) losesOneOfTwoNetworks() {
	p.addInnerNetwork()
	p.startServing(`[[vrrp]]
name = "inner"
interface = "eth1"
router_id = 52
priority = { one = 250, two = 200 }
addresses = ["10.1.0.1/24"]`)
	old := p.open(talkPort, "one")
	p.Switches.Batch("ip -batch -", "link set one.eth0 nomaster")
	p.two.awaitStatus("two messages since the takeover", func(s api.Status) bool {
		edge := s.Routers[0]
		return edge.State == "master" && time.Since(edge.Since) > 2*peermsg.Every
	})
	p.wantEachBroken(old)
	if relays := p.two.status().Relays; len(relays) > 0 {
		p.Errorf("the new master relays into the dead port: %+v", relays)
	}
}

func (p *lingerPair) hasFilteredPort() {
	p.Switches.Batch("nft -f -", `table netdev port { chain c { type filter hook ingress device "two.eth0" priority 0;
		ip saddr 198.51.100.7 drop; ip6 saddr 2001:db8:c::7 drop; }; }`)
	p.startServing("")
	old := p.open(talkPort, "one")
	p.one.command("failover", 0, "may finish on this node")
	p.wantEachBroken(old)
	p.one.awaitLog("WARN", "filters source addresses")
	p.one.awaitNoTraces()
	p.two.awaitNoTraces()
}

func (p *lingerPair) hasNoRouteBack() {
	p.startServing("")
	old := p.open(talkPort, "one")
	p.one.ip("route del default via 192.0.2.1", "route del default via 2001:db8::1")
	p.one.command("failover", 0)
	p.one.awaitLog("WARN", "no route to the client 198.51.100.7")
	p.one.awaitLog("WARN", "no route to the client 2001:db8:c::7")
	p.wantEachBroken(old)
}

func (p *lingerPair) answersOnAnotherInterface() {
	p.router.Plug("back", "back", "10.9.0.1/24", "fd09::1/64")
	p.one.Plug("back", "back", "10.9.0.2/24", "fd09::2/64")
	p.one.ip("route replace default via 10.9.0.1", "route replace default via fd09::1")
	p.one.Sysctl("2", "ipv4/conf/all/rp_filter")
	p.startServing("")
	old := p.clientsOf("one")
	p.one.command("failover", 0)
	p.one.awaitStatus("three seconds of the linger", func(s api.Status) bool {
		return len(s.Lingers) == 1 && s.Lingers[0].Left.Duration() < 57*time.Second
	})
	old.finish()
}
