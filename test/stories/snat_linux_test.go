package stories

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/snat"
)

// talkPort is the port of the service for long connections, on the virtual addresses and on the real server.
const talkPort = 8200

// talk is a long connection, with both of its ends.
type talk struct{ client, server net.Conn }

// TestSourceNATKeepsConnectionsAndIsRepaired follows long connections of both families through a handover, its return
// and a crash. In between, another program removes what source NAT needs.
func TestSourceNATKeepsConnectionsAndIsRepaired(t *testing.T) {
	spec := dualStackSpec(lab.ForwardSNAT)
	spec.Services = spec.Services[:1]
	spec.Client.UDP = 20
	spec.Client.TCP = 0
	// With load = "always", a master that hands over keeps the entries of its connection tracking.
	spec.Lab.Extra = connectionSync + fmt.Sprintf(`
[[service]]
name = "talk"
listen = ["192.0.2.100:%d", "[2001:db8:0:1::100]:%[1]d"]
forward = "snat"
load = "always"
real = [{ address = "192.0.2.11" }, { address = "2001:db8:0:1::11" }]
`, talkPort)
	c := newCluster(t, spec, lab.Options{Haldir: haldirBinary(t)})
	p := &pair{Cluster: c, t: t, d1: c.Node("d1"), d2: c.Node("d2")}
	p.mustFinish(c.StartServers)
	p.must(p.d1.StartDirector())
	p.awaitState(p.d1, "master")
	p.must(p.d2.StartDirector())
	p.awaitState(p.d2, "backup")
	p.awaitHolders(p.d1)

	p.mustRun(p.d1, "nft", "flush ruleset")
	p.must(p.d1.NS.Sysctl(lab.SysctlSetting{Path: netif.IPVSConntrack, Value: "0"}))
	p.awaitSourceNAT(p.d1, true)

	talks := p.openTalks(15)
	p.await("d2 to learn the connections", func(ctx context.Context) error {
		status, err := p.d2.Status(ctx)
		if err != nil {
			return err
		}
		connections := status.Sync.Connections
		if connections == nil || connections.Learned < len(talks) {
			return fmt.Errorf("it has %+v", connections)
		}
		return nil
	})
	maintenance := func(state string) {
		_, err := p.d1.Haldir(timeoutContext(t, patience), "maintenance", state, "--run-dir", p.d1.RunDir())
		p.must(err)
	}
	p.awaitHealthy()
	maintenance("on")
	p.awaitHolders(p.d2)
	p.converse("after a handover", talks, 1)
	p.converse("with much data", talks[:1], 1<<20) // more than the window that d1 knows

	maintenance("off")
	p.awaitHolders(p.d1)
	p.converse("after the return", talks, 1)

	p.must(p.d1.Crash())
	p.awaitState(p.d2, "master")
	p.converse("after a crash", talks, 1)
	p.stopDirector(p.d2)
	p.awaitSourceNAT(p.d2, false)
}

// mustRun runs a program on a node and returns its output.
func (p *pair) mustRun(n *lab.Node, args ...string) string {
	p.t.Helper()
	out, err := lab.Run(timeoutContext(p.t, patience), n.NS, args...)
	p.must(err)
	return out
}

// awaitSourceNAT waits until a node has our tables of both families and tracks the connections of IPVS.
// If want is false, it waits until the node does neither.
func (p *pair) awaitSourceNAT(n *lab.Node, want bool) {
	p.t.Helper()
	wantTables, wantTracks := 0, "0"
	if want {
		wantTables, wantTracks = 2, "1"
	}
	p.await("source NAT on "+n.Name+" to change", func(context.Context) error {
		listing := p.mustRun(n, "nft", "list tables")
		tables := strings.Count(listing, snat.TableName)
		tracks := readSysctl(p.t, n, netif.IPVSConntrack)
		if tables == wantTables && tracks == wantTracks {
			return nil
		}
		return fmt.Errorf("it has %d tables, and conntrack = %s; want %d and %s", tables, tracks, wantTables, wantTracks)
	})
}

// openTalks opens count connections from the client to rs1 in each family, and checks their source at the server.
func (p *pair) openTalks(count int) (all []talk) {
	p.t.Helper()
	var listener net.Listener
	p.mustDo(p.Node("rs1"), func() (err error) {
		listener, err = net.Listen("tcp", fmt.Sprint(":", talkPort))
		return err
	})
	defer func() { _ = listener.Close() }()
	for _, vip := range p.Spec.VIPs() {
		service := netip.AddrPortFrom(vip, talkPort)
		for range count {
			var one talk
			p.mustDo(p.Node(lab.Client), func() (err error) {
				one.client, err = net.DialTimeout("tcp", service.String(), patience)
				if err == nil {
					one.server, err = listener.Accept()
				}
				return err
			})
			p.t.Cleanup(func() {
				_ = one.client.Close()
				_ = one.server.Close()
			})
			remote := one.server.RemoteAddr().(*net.TCPAddr)
			from := remote.AddrPort().Addr().Unmap()
			if from != vip {
				p.t.Fatalf("the server sees %s, want %s", from, vip)
			}
			all = append(all, one)
		}
	}
	p.converse("at first", all, 1)
	return all
}

// converse sends size bytes in both directions of each connection. The servers send first, which a new master cannot
// forward before it has seen a packet of the client.
func (p *pair) converse(when string, talks []talk, size int) {
	p.t.Helper()
	for _, one := range talks {
		done := make(chan error, 2)
		ends := []net.Conn{one.server, one.client}
		for _, conn := range ends {
			deadline := time.Now().Add(patience)
			p.must(conn.SetDeadline(deadline))
			go func() {
				_, err := io.CopyN(io.Discard, conn, int64(size))
				done <- err
			}()
		}
		for _, conn := range ends {
			if _, err := conn.Write(make([]byte, size)); err != nil {
				p.t.Fatalf("%s, the connection of %s: %v", when, one.client.LocalAddr(), err)
			}
		}
		err := errors.Join(<-done, <-done) // one result for each end
		if err != nil {
			p.t.Fatalf("%s, the connection of %s: %v", when, one.client.LocalAddr(), err)
		}
	}
}

// checkNearbyClients connects from the network of the real servers, from one of them, and from both directors.
func (p *pair) checkNearbyClients() {
	p.t.Helper()
	for _, vip := range p.Spec.VIPs() {
		service := netip.AddrPortFrom(vip, lab.ServicePort)
		clients := []string{lab.Router, "rs1", "rs1", "d1", "d2"} // one connection of rs1 may be balanced to itself
		for _, name := range clients {
			if _, err := p.request(p.Node(name), netip.AddrPort{}, service); err != nil {
				p.t.Errorf("from %s to %s: %v", name, vip, err)
			}
		}
	}
}
