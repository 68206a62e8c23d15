package routed

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// All parts share the hosts, because each start takes long in the guest. The test never waits for the end of the
// linger, so that can be long enough for the slowest machine.
func TestRouterFollowsDirectors(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	s := newSite(t)
	config := s.example("dr-anycast.toml",
		s.trackersOf("dr-anycast.toml"), "linger = '1m'",
		`:80"`, `:80-81"`,
		`type = "tcp"`, `port = 80, every = "20s", timeout = "20s"`,
	)
	rs1 := s.member("rs1", 11)
	rs2 := s.member("rs2", 12)
	for _, h := range []*host{rs1, rs2} {
		h.configure(config)
		h.command("realserver apply", 0)
		h.serve()
		h.startEcho()
	}
	lvs1, lvs2, lvs3 := s.threeNodes()
	withoutSync, _, _ := strings.Cut(config, "[connection_sync]")
	for _, h := range []*host{lvs1, lvs2} {
		h.startHaldir(withoutSync)
		h.awaitVerdict("OK: " + h.Name + " offers")
	}
	s.wantErrorsThroughAnyDirector()
	for _, h := range []*host{lvs1, lvs2} {
		h.configure(config)
		h.command("reload", 0)
	}

	changes := lvs3.watchAddresses()
	withFailingCheck := strings.Replace(config, "port = 80,", "port = 82, fall = 1,", 1)
	lvs3.startHaldir(withFailingCheck)
	lvs3.awaitWithdrawnBecause("all real servers are down")
	if seen := changes(); len(seen) > 0 {
		t.Errorf("the node without real servers had addresses: %q", seen)
	}
	lvs3.haldir.Kill()

	for _, d := range daemons {
		s.startDaemons(d, lvs1, lvs2, lvs3)
		s.awaitRoutes(lvs1, lvs2)
		long := s.connect(8)
		client := s.startRequests("tcp", 500*time.Millisecond, 3)
		survives := func(what string, nodes ...*host) {
			t.Helper()
			s.awaitRoutes(nodes...)
			client.wantNoLoss(what + " with " + d.name)
			if err := exchange(long, 1); err != nil {
				t.Fatalf("%s with %s broke a connection: %v", what, d.name, err)
			}
			t.Logf("survived %s with %s", what, d.name)
		}

		lvs3.startHaldir(config)
		survives("an addition", lvs1, lvs2, lvs3)

		// The router learns of the withdrawal only later, so the node has to forward without the addresses.
		s.router.routing.Suspend()
		ctx, cancel := context.WithCancel(t.Context())
		var draining sync.WaitGroup
		draining.Go(func() { _, _ = lvs1.API().Maintenance(ctx, api.MaintenanceRequest{On: true}) })
		lvs1.awaitWithdrawal()
		survives("the linger", lvs1, lvs2, lvs3)
		s.router.routing.Resume()
		survives("a drain", lvs2, lvs3)
		cancel()
		draining.Wait()

		changes = lvs2.watchAddresses()
		lvs2.upgrade()
		survives("an upgrade", lvs2, lvs3)
		if len(changes()) > 0 {
			t.Error("an upgrade has changed the addresses")
		}

		lvs3.haldir.Signal(syscall.SIGTERM)
		survives("a stop", lvs2)
		client.stop()
		lvs3.haldir.Kill()
		lvs3.command("cleanup", 0)
		lvs3.wantNoTraces("haldir cleanup")
		lvs3.wantNoDummy("haldir cleanup")

		lvs1.command("maintenance off", 0)
		for _, h := range []*host{lvs1, lvs2, lvs3} {
			h.routing.Kill()
		}
		s.awaitRoutes()
	}

	withoutLinger := strings.Replace(withoutSync, "'1m'", "'0s'", 1)
	lvs2.configure(withoutLinger)
	lvs2.command("reload", 0)
	testenv.Must(t, lvs2.haldir.Stop())
	lvs2.wantNoTraces("a stop")
	lvs2.wantNoDummy("a stop")
}

func (h *host) wantNoDummy(after string) {
	h.Helper()
	if links := h.ip("link show"); strings.Contains(links, "haldir0") {
		h.Errorf("after %s, %s still has the dummy:\n%s", after, h.Name, links)
	}
}

// startEcho starts a server at port 81 that returns what it receives.
func (h *host) startEcho() { go testenv.ServeEcho(h.Listen(":81")) }

// connect opens so many connections to the echo servers at each address.
func (s *site) connect(each int) (conns []net.Conn) {
	for _, vip := range slices.Repeat(vips, each) {
		conn, err := s.dial("tcp", netip.AddrPortFrom(vip, 81))
		testenv.Must(s.T, err)
		s.Cleanup(func() { _ = conn.Close() })
		conns = append(conns, conn)
	}
	return conns
}

// exchange sends so many bytes on each connection, and waits for their echo.
func exchange(conns []net.Conn, size int) error {
	for _, conn := range conns {
		if err := testenv.Echo(conn, size, testenv.Patience); err != nil {
			return err
		}
	}
	return nil
}

// wantErrorsThroughAnyDirector puts the client behind a smaller MTU. The router sends the packets of the client to
// lvs1, and its own errors to lvs2, which does not know the connections.
func (s *site) wantErrorsThroughAnyDirector() {
	routes := func(verb string) {
		s.router.ip(
			"route "+verb+" 203.0.113.10 via 192.0.2.3",
			"route "+verb+" 2001:db8:a::10 via 2001:db8::3",
			"route "+verb+" 203.0.113.10 via 192.0.2.2 table 7",
			"route "+verb+" 2001:db8:a::10 via 2001:db8::2 table 7",
			"route "+verb+" 198.51.100.7 dev wan mtu lock 1280",
			"route "+verb+" 2001:db8:c::7 dev wan mtu lock 1280",
		)
	}
	routes("add")
	s.router.ip("rule add from 198.51.100.7 lookup 7")
	s.router.Batch("ip -6 -batch -", "rule add from 2001:db8:c::7 lookup 7")
	conns := s.connect(1)
	if err := exchange(conns, 5000); err != nil {
		s.Errorf("behind a smaller MTU: %v", err)
	}
	routes("del")
}
