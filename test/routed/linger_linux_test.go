package routed

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// longLinger is never over in a test, because the clients close their connections.
const longLinger = "linger = '1m'\n"

var anyAddress = fmt.Sprint(":", talkPort)

func TestLingerInOrdinarySetups(t *testing.T) {
	runLingerPairs(t, map[string]func(*lingerPair){
		"failback within the linger":      (*lingerPair).failsBack,
		"virtual MAC address":             (*lingerPair).hasVirtualMAC,
		"also on a second network":        (*lingerPair).hasAddressOnSecondNetwork,
		"port of a container":             (*lingerPair).publishesPort,
		"stateful firewall, stop, return": (*lingerPair).stopsBehindFirewall,
		"upgrade and killed processes":    (*lingerPair).losesProcesses,
		"maintenance":                     (*lingerPair).entersMaintenance,
		"only on the command line":        (*lingerPair).lingersOnOrder,
		"killed while it stops":           (*lingerPair).isKilledWhileItStops,
		"time is over in a stop":          (*lingerPair).runsOutOfTimeWhileItStops,
		"time is over":                    (*lingerPair).runsOutOfTime,
		"successor without linger":        (*lingerPair).hasUnableSuccessor,
		"with only a port check":          (*lingerPair).onlyTracksAPort,
		"without the key":                 (*lingerPair).hasNoLinger,
	})
}

// runLingerPairs runs each test on a pair of its own. They run side by side, because they mostly wait.
func runLingerPairs(t *testing.T, tests map[string]func(*lingerPair)) {
	testenv.Long(t)
	testenv.Root(t)
	testenv.Tool(t, "nft")
	t.Setenv("HALDIR_BINARY", testenv.Haldir(t)) // so that it is built once
	var running sync.WaitGroup
	for name, setup := range tests {
		subtest := func(t *testing.T) {
			p := newSite(t).lingerPair()
			setup(p)
		}
		running.Go(func() { t.Run(name, subtest) })
	}
	running.Wait()
}

// thereAndBack hands over, and hands back while the first connections still linger.
func (p *lingerPair) thereAndBack(serverOne, serverTwo string) {
	old := p.clientsOf(serverOne)
	p.one.command("failover", 0, "edge: 4 connections may finish on this node")
	old.survive("the failover")
	recent := p.clientsOf(serverTwo)
	p.forgetNeighbours(func() {
		old.survive("the loss of all neighbour entries")
		p.wantNewConnectionsAt(serverTwo)
	})
	p.two.command("status", 0, "OK: two ", "relays older connections to one")

	finishConnecting := p.keepConnecting()
	p.two.command("failback", 0, "may finish on this node")
	old.survive("the failback")
	recent.survive("the failback")
	p.wantNewConnectionsAt(serverOne)
	finishConnecting()
	p.two.awaitLingering(lingering)
	recent.finish()
	p.one.awaitNoTraces()
	p.two.awaitNoTraces()
	old.finish()
	p.two.command("events", 0, "linger edge: began", "linger edge: ended (no connection is left)")
}

// forgetNeighbours flushes the neighbour entries of the router and of p.one, and then calls use, which sends packets.
// p.one must not answer for the virtual addresses, nor name them as the sender of its requests.
func (p *lingerPair) forgetNeighbours(use func()) {
	// @th,64,128 is the target address of a neighbour advertisement.
	p.Switches.Batch("nft -f -", `table bridge watch { counter claims {};
		chain in { type filter hook prerouting priority 0;
		iifname "one.eth0" arp saddr ip 203.0.113.10 counter name claims;
		iifname "one.eth0" icmpv6 type nd-neighbor-advert \
			@th,64,128 0x20010db8000a00000000000000000010 counter name claims; }; }`)
	p.one.ip("neighbour flush dev eth0")
	p.router.ip("neighbour flush dev lan")
	use()
	claims := p.Switches.Batch("nft --json list counter bridge watch claims")
	testenv.HasObject(p.T, claims, `{"name": "claims", "packets": 0}`)
}

func (p *lingerPair) failsBack() {
	p.one.startTalker(anyAddress)
	p.two.startTalker(anyAddress)
	p.start(longLinger, longLinger)
	p.thereAndBack("one", "two")
}

// onlyTracksAPort expects no linger, because the server may be one that all clients have to share.
func (p *lingerPair) onlyTracksAPort() {
	p.one.startTalker(anyAddress)
	p.two.startTalker(anyAddress)
	tracker := fmt.Sprintf("track = [{ check = { port = %d } }]", talkPort)
	p.start(tracker, tracker)
	p.one.awaitVerdict("OK")
	idle := p.open(talkPort, "one")
	p.one.command("failover", 0)
	status, err := p.one.API().Status(p.Context())
	testenv.Must(p.T, err)
	if len(status.Lingers) > 0 {
		p.Fatalf("the old master lingers: %+v", status.Lingers)
	}
	p.wantReset(idle)
}

func (p *lingerPair) hasVirtualMAC() {
	p.one.startTalker(anyAddress)
	p.two.startTalker(anyAddress)
	p.start(longLinger+"vmac = true", longLinger+"vmac = true")
	p.thereAndBack("one", "two")
}

func (p *lingerPair) hasAddressOnSecondNetwork() {
	p.addInnerNetwork()
	inside := p.host("inside")
	inside.Plug("eth0", "inner", "10.1.0.9/24")
	p.startServing("also = ['10.1.0.1/24 dev eth1']")
	conn, err := inside.Dial(net.Dialer{Timeout: testenv.Patience}, "tcp", fmt.Sprint("10.1.0.1:", talkPort))
	testenv.Must(p.T, err)
	defer conn.Close()
	old := []conversation{{Conn: conn, server: "one"}}
	testenv.Must(p.T, askAll(old))
	p.one.command("failover", 0, "1 connection may finish on this node")
	p.two.awaitRole("master")
	testenv.Must(p.T, askAll(old))
}

// publishesPort puts each server into a namespace behind destination NAT, as Docker does.
func (p *lingerPair) publishesPort() {
	for _, h := range []*host{p.one, p.two} {
		container := p.host("in-" + h.Name)
		bridge := "docker-" + h.Name
		h.Plug("inner", bridge, "172.17.0.1/16", "fd00::1/64")
		container.Plug("inner", bridge, "172.17.0.2/16", "fd00::2/64").Route("172.17.0.1", "fd00::1")
		h.Sysctl("1", "ipv4/ip_forward", "ipv6/conf/all/forwarding")
		h.nft(`table inet docker { chain published { type nat hook prerouting priority dstnat;
			fib daddr type local tcp dport 81 dnat ip to 172.17.0.2:8080;
			fib daddr type local tcp dport 81 dnat ip6 to [fd00::2]:8080; }; }`)
		container.startTalker(":8080")
	}
	p.start(longLinger, longLinger)
	p.thereAndBack("in-one", "in-two")
}

// stopsBehindFirewall has servers that bind the virtual addresses, and a firewall that accepts no segment of a
// connection whose beginning it has not seen.
func (p *lingerPair) stopsBehindFirewall() {
	bound := slicesx.Map(vips, func(a netip.Addr) string {
		return netip.AddrPortFrom(a, talkPort).String()
	})
	for _, h := range []*host{p.one, p.two} {
		h.startTalker(bound...)
		h.nft(`table inet strict {
			chain in { type filter hook input priority 0; policy drop; ct state established,related accept;
				meta l4proto != tcp accept; tcp dport 81 tcp flags syn ct state new accept; reject with tcp reset; };
			chain through { type filter hook forward priority 0; policy drop; };
			chain out { type filter hook output priority 0; meta l4proto tcp ct state != { established, related } drop; }; }`)
	}
	p.start(longLinger, longLinger)
	old := p.clientsOf("one")
	finishConnecting := p.keepConnecting()
	p.one.haldir.Signal(syscall.SIGTERM)
	p.two.awaitRole("master")
	p.one.awaitLingering(lingering)
	old.finish()
	testenv.Must(p, p.one.haldir.Wait())
	p.one.awaitNoTraces()
	p.two.awaitNoTraces()

	recent := p.clientsOf("two")
	p.one.startHaldir(lingerConfig(longLinger))
	p.one.awaitRole("master")
	p.two.awaitLingering(lingering)
	recent.finish()
	finishConnecting()
}

func (p *lingerPair) losesProcesses() {
	p.one.startTalker(anyAddress)
	p.two.startTalker(anyAddress)
	p.start(longLinger, longLinger)
	old := p.clientsOf("one")
	p.one.command("failover", 0)
	recent := p.clientsOf("two")
	for _, h := range []*host{p.one, p.two} {
		h.upgrade()
		old.survive("an upgrade of " + h.Name)
		for _, role := range []supervisor.Role{supervisor.Director, supervisor.Speaker} {
			h.kill(role)
			old.survive(fmt.Sprintf("the death of the %s of %s", role, h.Name))
		}
	}
	p.one.awaitLingering(lingering)
	testenv.Must(p.T, old.stop())

	p.one.haldir.Kill()
	p.two.awaitNoTraces()
	if err := askAll(old.idle); err == nil {
		p.Error("connections are relayed to a silent node")
	}
	p.one.command("cleanup", 0)
	p.one.awaitNoTraces()
	recent.finish()
}

// kill kills one process of haldir, and waits for its replacement.
func (h *host) kill(role supervisor.Role) {
	h.Helper()
	s := h.status()
	pid := s.Process(role).PID
	if pid <= 0 {
		h.Fatalf("%s has no %s", h.Name, role)
	}
	h.Run(fmt.Sprint("kill -KILL ", pid))
	h.awaitStatus("a new "+string(role), func(s api.Status) bool {
		newPID := s.Process(role).PID
		return newPID != 0 && newPID != pid
	})
}

func (p *lingerPair) entersMaintenance() {
	p.one.startTalker(anyAddress)
	p.two.startTalker(anyAddress)
	p.start(longLinger, longLinger)
	old := p.clientsOf("one")
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		p.one.command("maintenance on", 0, "waiting for ", " left", "in maintenance")
	}()
	p.one.awaitStatus("the maintenance", func(s api.Status) bool {
		return s.Maintenance != nil
	})
	p.one.awaitLingering(lingering)
	p.one.command("status", 1, "edge: 4 connections may finish on this node")
	select {
	case <-returned:
		p.Error("the command has not waited for the connections")
	default:
	}
	old.finish()
	<-returned
}

func (p *lingerPair) lingersOnOrder() {
	p.one.startTalker(anyAddress)
	p.two.startTalker(anyAddress)
	p.start("", "")
	old := p.clientsOf("one")
	p.one.command("failover --linger 1h", 0, "edge: 4 connections may finish on this node")
	old.survive("the failover")
	recent := p.open(talkPort, "two")
	p.one.command("failback --linger 1h", 0, "relays older connections to two")
	old.finish()
	testenv.Must(p.T, askAll(recent))
	p.two.command("maintenance on --linger 0s", 0)
	p.wantReset(recent)
	p.one.awaitNoTraces()
	p.two.awaitNoTraces()
}

// isKilledWhileItStops does what docker stop does when its grace period is over. Nothing cleans up after that.
func (p *lingerPair) isKilledWhileItStops() {
	p.one.startTalker(anyAddress)
	p.two.startTalker(anyAddress)
	p.start(longLinger, longLinger)
	old := p.clientsOf("one")
	p.one.command("failover", 0)
	p.one.haldir.Signal(syscall.SIGTERM)
	p.Patience += netif.LeaseTime
	renewed := time.Now().Add(netif.LeaseTime + time.Second)
	p.one.await("the end of the first lease", func() (string, bool) { return "", time.Now().After(renewed) })
	old.survive("the first lease")
	testenv.Must(p.T, old.stop())
	p.one.haldir.Kill()
	for _, vip := range vips {
		p.one.await("the expiry of the local route", func() (string, bool) {
			route, _ := p.one.Try("ip route get " + vip.String())
			return route, !strings.Contains(route, "local")
		})
	}
}

// endsBothSides hands over, and checks that the clients and the server learn that their connections have ended.
func (p *lingerPair) endsBothSides(keysOfOne, keysOfTwo string) {
	server := p.one.startTalker(anyAddress)
	p.start(keysOfOne, keysOfTwo)
	idle := p.open(talkPort, "one")
	p.one.command("failover --wait", 0)
	p.wantReset(idle)
	testenv.Await(p.T, "the server to see its sockets close", func() bool {
		return int(server.aborted.Load()) == len(idle)
	})
	p.one.awaitNoTraces()
	p.two.awaitNoTraces()
}

func (p *lingerPair) runsOutOfTimeWhileItStops() {
	server := p.one.startTalker(anyAddress)
	p.start("linger = '3s'", "linger = '3s'")
	idle := p.open(talkPort, "one")
	testenv.Must(p.T, p.one.haldir.Stop())
	p.wantReset(idle)
	testenv.Await(p.T, "the server to see its sockets close", func() bool {
		return int(server.aborted.Load()) == len(idle)
	})
	p.one.awaitNoTraces()
}

func (p *lingerPair) runsOutOfTime() {
	p.endsBothSides("linger = '3s'", "linger = '3s'")
	p.one.command("events", 0, "ended (its time is over)", "reset (another node has the address)")
}

func (p *lingerPair) hasUnableSuccessor() { p.endsBothSides(longLinger, "") }

// hasNoLinger also checks that the sockets stay if the host has the addresses for another reason.
func (p *lingerPair) hasNoLinger() {
	server := p.two.startTalker(anyAddress)
	p.endsBothSides("", "")
	kept := p.open(talkPort, "two")
	p.two.Sysctl("1", "ipv4/conf/all/arp_ignore")
	p.two.ip(fmt.Sprintf("address add %s/32 dev lo", vips[0]))
	p.two.command("failback", 0)
	p.wantReset(kept[1:]) // all but the connection to the address on lo
	p.two.awaitNoTraces()
	testenv.Await(p.T, "the server to see a socket close", func() bool {
		return server.aborted.Load() > 0
	})
	if server.open.Load() == 0 {
		p.Error("the connection to the address on lo was closed")
	}
}

// The kernel of the test machine has no IPVS, so this test runs in all guests, also on the oldest kernel.
func TestLingerBesideIPVS(t *testing.T) {
	testenv.IPVS(t)
	p := buildSite(t).lingerPair()
	real := p.member("real", 11)
	real.Sysctl("1", "ipv4/conf/all/arp_ignore")
	real.ip(
		fmt.Sprintf("address add %s/32 dev lo", vips[0]),
		fmt.Sprintf("address add %s/128 dev lo", vips[1]),
		"neighbour add 192.0.2.1 lladdr 02:00:c0:00:02:01 dev eth0",
	)
	real.startTalker(":82")
	p.one.startTalker(anyAddress)
	p.two.startTalker(anyAddress)
	const service = `[[service]]
name = 'web%d'
listen = ['%s']
forward = 'dr'
stateless = true
real = [{ address = '%s' }]
`
	keys := longLinger
	for i, server := range []string{"192.0.2.11", "2001:db8::11"} {
		listen := netip.AddrPortFrom(vips[i], 82)
		keys += fmt.Sprintf(service, i, listen, server)
	}
	p.start(keys, keys)
	old := p.clientsOf("one")
	balanced := p.open(82, "real")
	p.one.command("failover", 0, "may finish on this node")
	old.survive("the failover")
	p.wantNewConnectionsAt("two")
	recent := p.open(82, "real")
	testenv.Must(t, askAll(balanced))
	testenv.Must(t, askAll(recent))
	old.finish()
	p.one.awaitNoTraces()
	p.two.awaitNoTraces()
}
