package examples

import (
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// routers is a pair that runs firewall-pair.toml between a client and a provider.
type routers struct {
	*site
	fw1, fw2, client, provider host
}

// The provider has no route to the LAN, so a connection only works if one node holds both VIPs and forwards.
const translate = `nft -f - <<END
table ip nat {
	chain out {
		type nat hook postrouting priority 100;
		ip saddr 10.0.0.0/24 oifname eth0 snat to 192.0.2.100
	}
}
END`

// newRouters sets up the machines, but doesn't start haldir.
func newRouters(t *testing.T) routers {
	t.Parallel()
	r := routers{site: newSite(t)}
	testenv.Tool(t, "nft")
	r.client = r.host("client").plug("eth0", "inside", "10.0.0.9/24")
	r.client.Route("10.0.0.1")
	r.provider = r.host("provider").plug("eth0", "outside", "192.0.2.1/24")
	acceptAll(r.provider.Listen(":443"))
	router := func(name string, number int) host {
		h := r.host(name)
		h.plug("eth0", "outside", fmt.Sprintf("192.0.2.%d/24", number))
		h.plug("eth1", "inside", fmt.Sprintf("10.0.0.%d/24", number))
		h.Sysctl("1", "ipv4/ip_forward")
		h.run(translate)
		h.Write("/etc/conntrackd/primary-backup.sh", "#!/bin/sh\n", 0o755)
		acceptAll(h.Listen(":53")) // stands for the services that a LAN expects at its gateway
		return h
	}
	r.fw1 = router("fw1", 2)
	r.fw2 = router("fw2", 3)
	return r
}

// acceptAll leaves it to the clients to close. If the VIP moved just as the server closed, the client's ACK would reach
// the new master, whose reset can arrive before Dial has returned.
func acceptAll(listener net.Listener) {
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(io.Discard, conn) // a move may reset it
				_ = conn.Close()
			}()
		}
	}()
}

func (r routers) start() {
	r.fw1.startExample("firewall-pair.toml")
	r.fw2.startExample("firewall-pair.toml")
}

// passNothing takes a WAN port out of its switch, so the port keeps its carrier but passes no packets.
func (r routers) passNothing(h host) { r.Switches.Run("ip link set " + h.name + ".eth0 nomaster") }

func (r routers) passAgain(h host) { r.Switches.Run("ip link set " + h.name + ".eth0 master outside") }

// ignoreARP makes the provider's router ignore a node. The nodes still hear each other on the WAN.
func (r routers) ignoreARP(h host) {
	mac := map[string]string{"fw1": "02:00:c0:00:02:02", "fw2": "02:00:c0:00:02:03"}[h.name]
	r.provider.Batch("nft -f -",
		"add table arp "+h.name,
		"add chain arp "+h.name+" in { type filter hook input priority 0; }",
		"add rule arp "+h.name+" in arp saddr ether "+mac+" drop")
}

func (r routers) answerARP(h host) { r.provider.Batch("nft -f -", "delete table arp "+h.name) }

// awaitConnection waits until the client can connect to an address.
func (r routers) awaitConnection(address string) {
	r.Helper()
	r.Await("the client to reach "+address, func() (string, bool) {
		conn, err := r.client.Dial(net.Dialer{Timeout: time.Second}, "tcp", address)
		if err == nil {
			_ = conn.Close()
		}
		return fmt.Sprint(err), err == nil
	})
}

// awaitGateway waits until the client reaches the inside VIP, and exactly one node holds it. It returns that node.
func (r routers) awaitGateway() (holder host) {
	r.Helper()
	r.Await("one node to hold the inside VIP", func() (string, bool) {
		first, second := holdsGateway(r.fw1), holdsGateway(r.fw2)
		holder = r.fw2
		if first {
			holder = r.fw1
		}
		return fmt.Sprintf("fw1: %v, fw2: %v", first, second), first != second
	})
	r.awaitConnection("10.0.0.1:53")
	return holder
}

func holdsGateway(h host) bool { return strings.Contains(h.run("ip address show eth1"), " 10.0.0.1/") }

// awaitOnline waits until the client reaches the provider through this node.
func (r routers) awaitOnline(through host) {
	r.Helper()
	r.Await(through.name+" to be the gateway", func() (string, bool) {
		holder := r.awaitGateway()
		return holder.name, holder.name == through.name
	})
	r.awaitConnection("192.0.2.1:443")
}

// awaitHealthy waits until both nodes say that all is well, and checks that they're right.
func (r routers) awaitHealthy() {
	r.Helper()
	r.fw1.await("haldir status --check", "OK: fw1")
	r.fw2.await("haldir status --check", "OK: fw1")
	r.awaitOnline(r.fw1)
}

// awaitDown waits until a node reports that a tracker is down, and that the pair isn't OK.
func (r routers) awaitDown(h host, tracker string) {
	r.Helper()
	row := regexp.MustCompile(`(?m)^` + tracker + `\s.*\sdown\s`)
	h.repeatUntil("haldir status", tracker+" to be down", func(out string, _ error) bool {
		return !strings.HasPrefix(out, "OK") && row.MatchString(out)
	})
}

// watchGateway connects to the inside VIP over and over. The returned function stops that, and reports any connection
// that failed.
func (r routers) watchGateway() (stop func()) {
	stopped := make(chan struct{})
	result := make(chan error, 1)
	go func() {
		ticker := time.NewTicker(50 * time.Millisecond)
		defer ticker.Stop()
		for {
			// The timeout lets TCP repeat a SYN that was lost while the VIP moved.
			conn, err := r.client.Dial(net.Dialer{Timeout: 2500 * time.Millisecond}, "tcp", "10.0.0.1:53")
			if err != nil {
				result <- err
				return
			}
			_ = conn.Close()
			select {
			case <-ticker.C:
			case <-stopped:
				result <- nil
				return
			}
		}
	}()
	stop = sync.OnceFunc(func() {
		close(stopped)
		if err := <-result; err != nil {
			r.Errorf("the LAN lost its gateway: %v", err)
		}
	})
	r.Cleanup(stop)
	return stop
}

func TestRoutersNoticeANodeThatCannotRoute(t *testing.T) {
	r := newRouters(t)
	r.fw2.Sysctl("0", "ipv4/ip_forward")
	r.start()
	r.awaitOnline(r.fw1)
	r.awaitDown(r.fw2, "forwarding")
	r.fw1.repeatUntil("haldir status --check", "the master to name the cause", func(out string, _ error) bool {
		return strings.HasPrefix(out, "Not redundant") && strings.Contains(out, "forwarding")
	})
	if out, err := r.fw1.Try("haldir failover"); err == nil || !strings.Contains(out, "forwarding") {
		t.Errorf("a handover to a node that doesn't forward ended with %v: %s", err, out)
	}
	r.fw2.Sysctl("1", "ipv4/ip_forward")
	r.awaitHealthy()

	r.fw1.Sysctl("0", "ipv4/ip_forward")
	r.awaitOnline(r.fw2)
	r.fw1.Sysctl("1", "ipv4/ip_forward")
	r.awaitHealthy()
}

func TestRoutersLeaveADeadWANPort(t *testing.T) {
	r := newRouters(t)
	r.start()
	r.awaitHealthy()
	r.passNothing(r.fw1)
	r.awaitOnline(r.fw2)
	r.passAgain(r.fw1)
	r.awaitHealthy()

	r.fw1.PullCable("eth0")
	r.awaitOnline(r.fw2)
	r.fw1.RestoreCable("eth0")
	r.awaitHealthy()
}

// outages are the ways in which a provider fails. Each function cuts off one node, or connects it again.
var outages = map[string]struct{ cut, restore func(routers, host) }{
	"the provider's router stops answering": {cut: routers.ignoreARP, restore: routers.answerARP},
	"the WAN passes nothing":                {cut: routers.passNothing, restore: routers.passAgain},
	"the WAN ports lose their carrier": {
		cut:     func(_ routers, h host) { h.PullCable("eth0") },
		restore: func(_ routers, h host) { h.RestoreCable("eth0") },
	},
}

func TestRoutersKeepTheInsideVIPWhileTheProviderIsDown(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for name, outage := range outages {
		t.Run(name, func(t *testing.T) {
			r := newRouters(t)
			cut := func() {
				outage.cut(r, r.fw1)
				outage.cut(r, r.fw2)
			}
			awaitNoticed := func() {
				r.awaitDown(r.fw1, "provider")
				r.awaitDown(r.fw2, "provider")
			}

			// The pair boots during an outage, and the backup is the first to see the provider again.
			cut()
			r.start()
			awaitNoticed()
			r.awaitGateway()
			stop := r.watchGateway()
			outage.restore(r, r.fw2)
			r.awaitOnline(r.fw2)
			outage.restore(r, r.fw1)
			r.awaitHealthy()

			// The next outage hits the running pair.
			cut()
			awaitNoticed()
			holder := r.awaitGateway()
			stop()

			// The LAN keeps its gateway even if the master dies now, and is online as soon as the provider is back.
			survivor := r.fw1
			if holder.name == survivor.name {
				survivor = r.fw2
			}
			holder.LosePower()
			r.awaitConnection("10.0.0.1:53")
			outage.restore(r, survivor)
			r.awaitConnection("192.0.2.1:443")
		})
	}
}
