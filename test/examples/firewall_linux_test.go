package examples

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// installFirewall gives a host conntrackd's unit and the packaged example.
func (h host) installFirewall() {
	h.Write("/etc/units/conntrackd.service", "ExecStart=conntrackd -C /etc/conntrackd/conntrackd.conf\n", 0o644)
	h.Write(testsite.ConfigPath, testenv.Page(h.site, "etc/examples/firewall-pair.toml"), 0o644)
}

// download is a connection on which the server sends all the time. A firewall that doesn't know it soon resets it.
type download struct{ clientEnd, serverEnd net.Conn }

func startDownload(client, server host, address string) download {
	s := client.site
	listener := server.Listen(address)
	clientEnd, err := client.Dial(net.Dialer{Timeout: testenv.Patience}, "tcp", address)
	testenv.Must(s, err)
	s.Cleanup(func() { _ = clientEnd.Close() })
	serverEnd, err := listener.Accept()
	testenv.Must(s, err)
	s.Cleanup(func() { _ = serverEnd.Close() })
	go func() {
		ticker := time.NewTicker(2 * time.Millisecond)
		defer ticker.Stop()
		for {
			if _, err := serverEnd.Write([]byte{0}); err != nil {
				return
			}
			<-ticker.C
		}
	}()
	return download{clientEnd, serverEnd}
}

// expectAlive requires that a byte from the client reaches the server.
func (d download) expectAlive(t *testing.T, after string) {
	t.Helper()
	testenv.Must(t, d.serverEnd.SetReadDeadline(time.Now().Add(testenv.Patience)))
	_, err := d.clientEnd.Write([]byte{1})
	if err == nil {
		_, err = io.ReadFull(d.serverEnd, make([]byte, 1))
	}
	if err != nil {
		t.Fatalf("after %s: %v", after, err)
	}
}

// TestFirewallExampleKeepsConnections follows the recipe for firewalls. One connection through NAT must survive a
// handover in each direction, a takeover, and the return of the preferred node.
func TestFirewallExampleKeepsConnections(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	testenv.Program(t, "conntrackd", "conntrackd")
	s := newSite(t)
	client := s.host("client").plug("eth0", "inside", "10.0.0.9/24")
	client.Route("10.0.0.1")
	server := s.host("server").plug("eth0", "outside", "192.0.2.9/24")
	s.host("provider").plug("eth0", "outside", "192.0.2.1/24")
	firewall := func(name string, number int) host {
		h := s.server(name)
		h.plug("eth0", "outside", fmt.Sprintf("192.0.2.%d/24", number))
		h.plug("eth1", "inside", fmt.Sprintf("10.0.0.%d/24", number))
		h.plug("eth2", "cable", fmt.Sprintf("198.51.100.%d/24", number))
		h.installFirewall()
		return h
	}
	fw1, fw2 := firewall("fw1", 2), firewall("fw2", 3)

	s.applyRecipe("table ip firewall")
	s.applyRecipe("Mode FTFW")
	swap := strings.NewReplacer("198.51.100.2", "198.51.100.3", "198.51.100.3", "198.51.100.2")
	fw2.Write("/etc/conntrackd/conntrackd.conf", swap.Replace(recipeBlock(s, "Mode FTFW").Text), 0o644)
	setUp := testenv.Commands(t, "docs/recipes.md", "primary-backup.sh")
	s.play(setUp)

	d := startDownload(client, server, "192.0.2.9:7000")
	awaitCopy := func(backup host) {
		t.Helper()
		backup.await("conntrackd -e | grep -o 'ESTABLISHED.*dport=7000'", "ESTABLISHED")
	}
	s.play(testenv.Commands(t, "docs/recipes.md", "conntrackd -e"))
	fw1.await("haldir status --check", "OK: fw2")
	d.expectAlive(t, "the handover")

	awaitCopy(fw1)
	fw2.run("haldir failback")
	fw1.await("haldir status --check", "OK: fw1")
	d.expectAlive(t, "the handover back")

	awaitCopy(fw2)
	fw1.LosePower()
	d.expectAlive(t, "the takeover")

	// Only haldir's files survive a power loss here, so set up the rest again.
	fw1.PowerOn()
	fw1.installUnits()
	fw1.installFirewall()
	fw1.Write("/etc/nftables.conf", recipeBlock(s, "table ip firewall").Text, 0o644)
	s.applyRecipe("Mode FTFW")
	s.play(strings.ReplaceAll(setUp, "fw1,fw2#", "fw1#"))
	fw2.await("haldir status --check", "OK: fw1")
	d.expectAlive(t, "the return of the preferred node")
}
