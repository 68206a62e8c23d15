package routed

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestLingerLeavesNoConnectionHanging(t *testing.T) {
	runLingerPairs(t, map[string]func(*lingerPair){
		"router that drops replies":  (*lingerPair).losesReplies,
		"old master that is cut off": (*lingerPair).isCutOffDuringTheLinger,
		"NAT gateway":                (*lingerPair).translatesToTheVIP,
		"local client":               (*lingerPair).isItsOwnClient,
		"connection from the VIP":    (*lingerPair).connectsFromTheVIP,
	})
}

// handOver hands over from p.one, which has that many connections.
func (p *lingerPair) handOver(connections int) {
	p.Helper()
	p.one.command("failover", 0)
	p.two.awaitRole("master")
	p.one.awaitLingering(connections)
}

func (p *lingerPair) losesReplies() {
	p.startServing("")
	old := p.clientsOf("one")
	stalled := p.open(talkPort, "one")
	p.handOver(lingering + len(stalled))
	for _, c := range stalled {
		p.Switches.Batch("nft -f -", fmt.Sprintf(`table bridge guard { chain c { type filter hook forward priority 0;
			iifname "one.eth0" tcp dport %d drop; }; }`, c.LocalAddr().(*net.TCPAddr).Port))
	}
	p.wantEachBroken(stalled)
	p.two.awaitStatus("the count", func(s api.Status) bool {
		return len(s.Relays) == 1 && s.Relays[0].Stalled == len(stalled)
	})
	p.two.awaitLog("WARN", "stalled")
	old.finish()
}

// isCutOffDuringTheLinger stands for a VM that freezes for longer than a connection may stall.
func (p *lingerPair) isCutOffDuringTheLinger() {
	p.startServing("preempt = false")
	old := p.clientsOf("one")
	p.handOver(lingering)
	p.Switches.Batch("nft -f -", `table bridge freeze {
		set dark { type ifname; flags timeout; elements = { "one.eth0" timeout 2s }; }
		chain c { type filter hook forward priority 0; iifname @dark drop; oifname @dark drop; }; }`)
	old.survive("the freeze")
	old.finish()
}

// translatesToTheVIP has no input filter, so nothing but haldir keeps the old master from resetting the connection.
func (p *lingerPair) translatesToTheVIP() {
	p.addInnerNetwork()
	inside := p.host("inside")
	inside.Plug("eth0", "inner", "10.1.0.9/24").Route("10.1.0.1")
	for _, h := range []*host{p.one, p.two} {
		h.Sysctl("1", "ipv4/ip_forward")
		h.nft(fmt.Sprintf(`table ip gateway { chain c { type nat hook postrouting priority srcnat;
			ip saddr 10.1.0.9 snat to %s; }; }`, vips[0]))
	}
	p.router.startTalker(anyAddress)
	p.startServing("also = ['10.1.0.1/24 dev eth1']")
	conn, err := inside.Dial(net.Dialer{Timeout: testenv.Patience}, "tcp", fmt.Sprint("192.0.2.1:", talkPort))
	testenv.Must(p.T, err)
	defer conn.Close()
	outgoing := []conversation{{Conn: conn, server: p.router.Name}}
	testenv.Must(p.T, askAll(outgoing))
	old := p.clientsOf("one")
	stop := p.repeat(func() error { return askAll(outgoing) })
	p.handOver(lingering)
	testenv.Must(p.T, stop())
	testenv.Must(p.T, askAll(outgoing))
	old.finish()
}

func (p *lingerPair) isItsOwnClient() {
	const stoppedPort, closedPort = 82, 83
	var server net.Listener
	p.one.Do(func() (err error) {
		server, err = net.Listen("tcp", fmt.Sprint(":", stoppedPort))
		return err
	})
	p.two.startTalker(fmt.Sprint(":", stoppedPort))
	p.startServing("")
	reaches := func(vip netip.Addr, port uint16) bool {
		conn, err := p.one.Dial(net.Dialer{Timeout: testenv.Patience}, "tcp", netip.AddrPortFrom(vip, port).String())
		return err == nil && conn.Close() == nil
	}
	old := p.open(talkPort, "one")
	p.handOver(len(old))
	testenv.Must(p.T, server.Close())
	for i, vip := range vips {
		reaches(vips[len(vips)-1], closedPort) // which must not end that VIP's linger
		reaches(vip, stoppedPort)              // and neither must a single request
		testenv.Must(p.T, askAll(old[i:]))
		testenv.Await(p.T, "the new master's server", func() bool { return reaches(vip, stoppedPort) })
		p.one.awaitLog("WARN", fmt.Sprint("refused at ", netip.AddrPortFrom(vip, stoppedPort)))
	}
}

func (p *lingerPair) connectsFromTheVIP() {
	p.router.startTalker(anyAddress)
	p.startServing("")
	old := p.open(talkPort, "one")
	p.handOver(len(old))
	fromVIP := net.Dialer{Timeout: testenv.Patience, LocalAddr: &net.TCPAddr{IP: vips[0].AsSlice()}}
	if _, err := p.one.Dial(fromVIP, "tcp", fmt.Sprint("192.0.2.1:", talkPort)); err == nil {
		p.Error("the old master has connected from the VIP")
	}
	p.one.awaitLog("WARN", fmt.Sprint("connecting from ", vips[0]))
	p.wantReset(old[:1])
	testenv.Must(p.T, askAll(old[1:]))
}
