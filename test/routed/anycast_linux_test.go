package routed

import (
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// Requests are datagrams, because a router that chooses again breaks a connection that ends on a node.
func TestRouterFollowsNodesWithServers(t *testing.T) {
	t.Parallel()
	for _, d := range daemons {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			lvs1, lvs2, lvs3 := s.threeNodes()
			for _, h := range []*host{lvs1, lvs2, lvs3} {
				h.addIsland("haldir0")
			}
			s.startDaemons(d, lvs1, lvs2, lvs3)
			stopServer := lvs1.serve()
			changes := lvs3.watchAddresses()
			lvs2.serve()
			for _, h := range []*host{lvs1, lvs2, lvs3} {
				config := s.example("proxy-anycast.toml", `process = "bird"`, fmt.Sprintf("process = %q", d.process))
				h.startHaldir(config)
			}
			s.awaitRoutes(lvs1, lvs2)
			client := s.startRequests("udp", 5*time.Millisecond, 20)
			lvs3.awaitWithdrawnBecause("tcp 127.0.0.1:80 is down, tcp [::1]:80 is down.")
			lvs3.command("status --check", 2)
			lvs1.command("status --check", 0, "OK: lvs1 offers 203.0.113.10 and 2001:db8:a::10 to the routers.")
			if seen := changes(); len(seen) > 0 {
				t.Errorf("the node without a server had addresses: %q", seen)
			}

			lvs3.serve()
			s.awaitRoutes(lvs1, lvs2, lvs3)
			client.wantNoLoss("an addition")

			lvs1.command("maintenance on", 0,
				"cannot know whether other nodes serve", "offers no address until haldir maintenance off")
			lvs1.wantNoTraces("the linger")
			s.awaitRoutes(lvs2, lvs3)
			lvs1.command("status --check", 1, "because it is in maintenance. Remedy: haldir maintenance off")
			lvs1.command("maintenance off", 0)
			s.awaitRoutes(lvs1, lvs2, lvs3)
			client.wantNoLoss("a maintenance")

			changes = lvs2.watchAddresses()
			lvs2.upgrade()
			client.wantNoLoss("an upgrade")
			if len(changes()) > 0 {
				t.Error("an upgrade has changed the addresses")
			}

			testenv.Must(t, lvs3.haldir.Stop())
			lvs3.wantNoTraces("a stop")
			s.awaitRoutes(lvs1, lvs2)
			client.wantNoLoss("a stop")

			client.stop()
			died := time.Now()
			stopServer()
			s.awaitRoutes(lvs2)
			t.Logf("the router avoided the dead server after %v", time.Since(died))
			client = s.startRequests("udp", 5*time.Millisecond, 20)
			client.wantNoLoss("the time after the withdrawal")
			client.stop()

			s.switchSessions("disable", 3, 4) // those of lvs2
			lvs2.awaitWithdrawnBecause("bgp-session is down")
			lvs2.routing.Kill()
			lvs2.awaitWithdrawnBecause("process " + d.process)
		})
	}
}

// loneConfig needs no routing daemon. The argument is the linger.
const loneConfig = `
[[anycast]]
name      = "edge"
addresses = ["203.0.113.10", "2001:db8:a::10"]
interface = "any0"
linger    = %q
track     = [{ file = "/run/well", every = "100ms" }]
`

// loneNode returns a node that offers the addresses. The router has static routes, so it never learns of a withdrawal.
func loneNode(t *testing.T, linger, more string) *host {
	t.Parallel()
	s := newSite(t)
	h := s.member("lvs1", 2)
	h.addIsland("any0")
	s.router.ip("route add 203.0.113.10 via 192.0.2.2", "route add 2001:db8:a::10 via 2001:db8::2")
	h.serve()
	h.Write("/run/well", "", 0o644)
	config := fmt.Sprintf(loneConfig, linger)
	h.startHaldir(config + more)
	h.awaitHealthy("OK")
	return h
}

// wantLinger checks that a node answers in both families and protocols after its addresses have gone.
func (h *host) wantLinger() {
	h.Helper()
	h.awaitWithdrawal()
	for _, vip := range vips {
		for _, protocol := range []string{"tcp", "udp"} {
			if _, err := h.ask(protocol, vip); err != nil {
				h.Errorf("during the linger: %v", err)
			}
		}
	}
}

const otherBlock = "[[anycast]]\nname = 'other'\naddresses = ['203.0.113.99']\ninterface = 'any0'\n"

// TestRouterFollowsNodesWithServers shows the end of the ordinary lingers, so here they may outlast the test.
func TestWithdrawnNodeStillAnswers(t *testing.T) {
	t.Parallel()
	tests := map[string]func(*host){
		"tracker": func(h *host) {
			h.Run("rm /run/well")
			h.awaitVerdict("Withdrawn")
		},
		"maintenance": func(h *host) {
			var done sync.WaitGroup
			done.Go(func() {
				_, _ = h.API().Maintenance(h.Context(), api.MaintenanceRequest{On: true})
			})
			h.Cleanup(done.Wait)
		},
		"reboot": func(h *host) {
			var done sync.WaitGroup
			done.Go(func() {
				_, _ = h.API().Failover(h.Context(), api.FailoverRequest{Shutdown: true})
			})
			h.Cleanup(done.Wait)
			h.awaitWithdrawnBecause("the host is shutting down")
		},
		"stop": func(h *host) {
			h.haldir.Signal(syscall.SIGTERM)
			h.awaitWithdrawnBecause("haldir is stopping; it still accepts packets for")
		},
	}
	for cause, withdraw := range tests {
		t.Run(cause, func(t *testing.T) {
			h := loneNode(t, "1m", "")
			withdraw(h)
			h.wantLinger()
		})
	}
}

func TestLingerSurvivesCrashesAndEnds(t *testing.T) {
	t.Parallel()
	tests := map[string]func(*host){
		"supervisor": func(h *host) { h.haldir.Signal(syscall.SIGKILL) },
		"director after a reload": func(h *host) {
			h.configure(otherBlock)
			h.command("reload", 0, "address 203.0.113.10 is withdrawn: this node answers for it for 10s more")
			h.kill(supervisor.Director)
		},
	}
	for name, crash := range tests {
		t.Run(name, func(t *testing.T) {
			h := loneNode(t, "10s", "")
			crash(h)
			h.wantLinger()
			h.await("the end of the linger", func() (string, bool) {
				left := h.traces()
				return fmt.Sprint(left), len(left) == 0
			})
		})
	}
}

func TestCrashesChangeNothingUntilCleanup(t *testing.T) {
	h := loneNode(t, "1m", "")
	changes := h.watchAddresses()
	for _, role := range []supervisor.Role{supervisor.Director, supervisor.Speaker, supervisor.Checker} {
		h.kill(role)
		h.awaitVerdict("OK: lvs1 offers")
	}
	original := fmt.Sprintf(loneConfig, "1m")
	withNewAddress := strings.Replace(original, `addresses = [`, `addresses = ["203.0.113.11", `, 1)
	h.configure(withNewAddress)
	h.command("reload", 0)
	if has := h.ip("address show any0"); !strings.Contains(has, "203.0.113.11") {
		t.Errorf("the reload has returned before the new address was offered:\n%s", has)
	}
	h.command("failover", 1, "haldir maintenance on withdraws them")
	slower := strings.Replace(original, "100ms", "200ms", 1)
	h.configure(slower) // a new tracker has no result yet
	h.command("reload", 0)
	h.awaitVerdict("OK: lvs1 offers")
	h.command("doctor", 0, "director of edge", "whether the routers have the anycast routes")
	h.haldir.Kill()
	if seen := changes(); len(seen) > 0 {
		t.Errorf("the addresses have changed: %q", seen)
	}
	h.command("doctor", 1, "203.0.113.10 is left on any0 from a haldir that no longer runs")
	h.command("cleanup", 0)
	h.wantNoTraces("haldir cleanup")
}

func TestAnycastNextToVirtualRouter(t *testing.T) {
	h := loneNode(t, "1m", `[[vrrp]]
name = 'inner'
interface = 'eth0'
router_id = 7
priority = { lvs1 = 100 }
interval = '500ms'
addresses = ['192.0.2.100/24']
`)
	h.command("status", 0, "OK: lvs1 holds the VIP", "OK: lvs1 offers 203.0.113.10")
	h.ip("link set any0 down")
	h.awaitWithdrawal()
	h.command("status --check", 1,
		"Problem: Withdrawn: lvs1 does not offer 203.0.113.10 and 2001:db8:a::10, because any0 is down")
	h.command("events", 0, "anycast", "any0 is down")
	h.ip("link set any0 up")
	h.awaitHealthy("OK")
	h.command("maintenance on", 1, "no other node can take over") // the virtual router still needs --force
	h.command("status", 0, "OK: lvs1 offers 203.0.113.10")
}

func TestPairWithoutSharedNetwork(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	lvs1 := s.member("lvs1", 2)
	lvs2 := s.host("lvs2")
	s.router.Plug("far", "far", "10.0.2.1/24")
	lvs2.Plug("eth0", "far", "10.0.2.2/24").Route("10.0.2.1")
	s.startRouter(netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("10.0.2.2"))
	for _, h := range []*host{lvs1, lvs2} {
		h.addIsland("routed0")
		h.serve()
		own := "192.0.2.2"
		gateway := "192.0.2.1"
		if h == lvs2 {
			own = "10.0.2.2"
			gateway = "10.0.2.1"
		}
		h.startBIRDWith(s.example("anycast-bird.conf",
			"haldir0", "routed0",
			"192.0.2.2", own,
			"192.0.2.1", gateway,
		))
		h.startHaldir(s.example("routed-pair.toml"))
	}
	awaitServedBy := func(master *host, gateway string) {
		t.Helper()
		s.router.await("the route to "+master.Name, func() (string, bool) {
			routes := s.routes()
			hops := fmt.Sprint(routes[vips[0]])
			return hops, hops == "["+gateway+"]"
		})
		answer, err := s.ask("tcp", vips[0])
		if !strings.Contains(answer, master.Name) {
			t.Errorf("got %q, %v, want an answer of %s", answer, err, master.Name)
		}
	}
	lvs1.awaitVerdict("OK: lvs1 serves, lvs2 can take over")
	awaitServedBy(lvs1, "192.0.2.2")
	lvs1.command("failover", 0, "handed over to lvs2")
	awaitServedBy(lvs2, "10.0.2.2")
	lvs2.awaitHealthy("OK: lvs2 serves, lvs1 can take over")
	lvs2.command("status --check", 0)
	lvs2.command("maintenance on", 0, "handed over to lvs1")
	awaitServedBy(lvs1, "192.0.2.2")
	lvs2.command("maintenance off", 0)
	lvs1.awaitVerdict("OK: lvs1 serves, lvs2 can take over")
	s.switchSessions("disable", 1) // that of lvs1
	awaitServedBy(lvs2, "10.0.2.2")
	lvs2.awaitVerdict("Not redundant: lvs2 serves")
}
