package director

import (
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/clientwatch"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// givesWayWithin is how long it takes at most until a fault that haldir infers has moved the VIP.
const givesWayWithin = 20 * time.Second

// comparedPair is a proxyPair whose nodes have a default route, a network for the backends, and two ports with clients.
type comparedPair struct {
	proxyPair
	ports map[string]*atomic.Pointer[doctor.Ports]
}

var healthyPorts = doctor.Ports{Open: []string{"80/tcp", "443/tcp"}, Needed: []string{"443/tcp"}}

func startCompared(t *testing.T, change func(*config.VRRP)) comparedPair {
	p := comparedPair{ports: map[string]*atomic.Pointer[doctor.Ports]{"lvs1": {}, "lvs2": {}}}
	segment := new(applytest.Segment)
	p.proxyPair = proxyPair{bootPair(t, func(n *testNode) {
		n.host.Segment = segment
		proxyNode(true /* keep */, nil)(n)
		if change != nil {
			change(&n.config.VRRP[0])
		}
		n.host.Route = routeThrough(n.config.VRRP[0].Interface)
		n.usedWays.Store(&[]string{"10.5.0.0/24", "IPv4 default route in the VIP's routing table"})
		ports := p.ports[n.config.Node]
		ports.Store(&healthyPorts)
		n.inspector = func(*config.Config) clientwatch.Inspection {
			return clientwatch.Inspection{Ports: map[string]doctor.Ports{"edge": *ports.Load()}}
		}
	})}
	for _, name := range []string{"lvs1", "lvs2"} {
		settle(time.Second)
		p.startProxy(name)
		p.nodes[name].sendVerdict(scripted.Target(), healthcheck.Up)
		p.setBackendLink(name, false)
	}
	settle(3 * election)
	p.wantOnlyMaster("at the start", "lvs1")
	return p
}

// An inferredFault breaks a node or repairs it.
type inferredFault func(p comparedPair, node string, broken bool)

var inferredFaults = map[string]inferredFault{
	"a closed port":  withPorts(doctor.Ports{Open: []string{"80/tcp"}, Closed: []string{"443/tcp"}}),
	"a missing port": withPorts(doctor.Ports{Open: []string{"80/tcp"}, Missing: []string{"443/tcp"}}),
	"a hang":         withPorts(doctor.Ports{Open: healthyPorts.Open, Hung: []string{"80/tcp"}}),
	"no route":       comparedPair.setDefaultRoute,
	"no carrier":     comparedPair.setBackendLink,
	"a table without a route": func(p comparedPair, node string, broken bool) {
		for name, n := range p.nodes {
			locked(&n.host.Mu, func() {
				if name == node || n.host.Tables == nil {
					from := n.config.VRRP[0].Addresses[0].Masked()
					n.host.Tables = []netif.SourceTable{{From: from, HasDefault: name != node || !broken}}
				}
			})
		}
	},
}

func withPorts(faulty doctor.Ports) inferredFault {
	return func(p comparedPair, node string, broken bool) {
		p.ports[node].Store(&healthyPorts)
		if broken {
			p.ports[node].Store(&faulty)
		}
	}
}

// routeThrough returns a routing table with a default route through an interface, or with none if the name is empty.
func routeThrough(ifname string) func(netip.Addr) (netif.Route, error) {
	return func(netip.Addr) (netif.Route, error) {
		if ifname == "" {
			return netif.Route{}, syscall.ENETUNREACH
		}
		return netif.Route{Interface: ifname}, nil
	}
}

func (n *testNode) setRoute(ifname string) {
	locked(&n.host.Mu, func() { n.host.Route = routeThrough(ifname) })
}

func (p comparedPair) setDefaultRoute(node string, broken bool) {
	n := p.nodes[node]
	n.setRoute(map[bool]string{false: n.config.VRRP[0].Interface}[broken])
}

// loseManagementRoute removes a default route that goes through an interface without VIPs.
func (p comparedPair) loseManagementRoute(node string) {
	p.nodes[node].setRoute("eth9")
	settle(routeEvery)
	p.nodes[node].setRoute("")
}

func (p comparedPair) setBackendLink(node string, broken bool) {
	p.setLink(node, "eth5", map[string]string{"lvs1": "10.5.0.1/24", "lvs2": "10.5.0.2/24"}[node], broken)
}

func (p comparedPair) setLink(node, ifname, address string, broken bool) {
	own := netif.PresentAddress{Interface: ifname, Prefix: netip.MustParsePrefix(address)}
	kind := netif.LinkUp
	if broken {
		kind = netif.LinkDown
	}
	p.nodes[node].director.watchKernel(netif.Event{Kind: netif.AddressNew, Link: link(ifname), Address: own})
	p.nodes[node].director.watchKernel(netif.Event{Kind: kind, Link: link(ifname)})
}

// wantNoMove fails if lvs1's role changes during an event or in the 40 s after it.
func (p comparedPair) wantNoMove(during string, event func()) {
	p.Helper()
	_, before := p.nodes["lvs1"].role()
	event()
	settle(40 * time.Second)
	if state, since := p.nodes["lvs1"].role(); !since.Equal(before) {
		p.Errorf("%s, lvs1 has become %v", during, state)
	}
}

func forEachFault(t *testing.T, test func(p comparedPair, set inferredFault)) {
	testenv.Simulation(t)
	for name, fault := range inferredFaults {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startCompared(t, nil)
				defer p.end()
				test(p, fault)
			})
		})
	}
}

func TestMasterWithMoreFaultsGivesWay(t *testing.T) {
	forEachFault(t, func(p comparedPair, set inferredFault) {
		set(p, "lvs1", true)
		settle(givesWayWithin)
		p.wantOnlyMaster("with the fault", "lvs2")
		p.wantVerdicts("with the fault", map[string]string{"lvs1": "Not redundant", "lvs2": "Not redundant"})
		for name, n := range p.nodes {
			events, _ := n.director.journal.After(0, time.Now().Add(-givesWayWithin))
			failed := func(e journal.Event) bool { return e.Move != nil && e.Move.Kind == journal.MoveFailure }
			if !slices.ContainsFunc(events, failed) {
				p.Errorf("%s has recorded no move after a failure", name)
			}
		}

		// The other node's dead proxy outweighs the fault, but only until that proxy is back.
		p.killProxy("lvs2")
		settle(time.Second)
		p.wantOnlyMaster("without the other proxy", "lvs1")
		p.startProxy("lvs2")
		settle(givesWayWithin + 10*time.Second)
		p.wantOnlyMaster("with the other proxy back", "lvs2")
	})
}

func TestFaultOfBothNodesMovesNothing(t *testing.T) {
	forEachFault(t, func(p comparedPair, set inferredFault) {
		for _, step := range []struct {
			first  string
			broken bool
		}{{"lvs1", true}, {"lvs2", false}} {
			p.wantNoMove("after "+step.first+" changed first", func() {
				set(p, step.first, step.broken)
				settle(time.Second)
				set(p, peerOf[step.first], step.broken)
			})
		}
	})
}

func TestOnlyAForcedMoveToAFaultyNodeStands(t *testing.T) {
	for force, want := range map[bool]string{true: "lvs2", false: "lvs1"} {
		synctest.Test(t, func(t *testing.T) {
			p := startCompared(t, nil)
			defer p.end()
			inferredFaults["a missing port"](p, "lvs2", true) // it hasn't noticed that yet
			result, err := p.nodes["lvs1"].director.backend.Failover(t.Context(), api.FailoverRequest{Force: force})
			if err != nil || !result.Done {
				t.Fatalf("the failover is %+v, %v", result, err)
			}
			settle(6 * time.Second)
			p.wantOnlyMaster("after the failover", want)
			p.wantNoMove("later", func() {})
		})
	}
}

func TestVIPStaysIfMovingItWouldNotHelp(t *testing.T) {
	testenv.Simulation(t)
	closePort := inferredFaults["a closed port"]
	tests := map[string]func(comparedPair){
		"a different fault on the backup": func(p comparedPair) {
			p.setDefaultRoute("lvs2", true)
			closePort(p, "lvs1", true)
		},
		"a backup in maintenance": func(p comparedPair) {
			_, err := p.nodes["lvs2"].director.backend.Maintenance(p.Context(), api.MaintenanceRequest{On: true})
			testenv.Must(p, err)
			closePort(p, "lvs1", true)
		},
		"a backup with a weighted tracker down": func(p comparedPair) {
			p.nodes["lvs2"].sendVerdict(scripted.Target(), healthcheck.Down)
			closePort(p, "lvs1", true)
		},
		"a weighted tracker, without preemption": func(p comparedPair) {
			p.nodes["lvs1"].sendVerdict(scripted.Target(), healthcheck.Down)
		},
		"docker0": func(p comparedPair) {
			p.setLink("lvs1", "docker0", "172.17.0.1/16", true)
			p.setLink("lvs2", "docker0", "172.17.0.1/16", false)
		},
		"different management networks": func(p comparedPair) {
			p.setLink("lvs1", "eth9", "10.8.0.1/24", true)
			p.setLink("lvs2", "eth9", "10.9.0.2/24", false)
		},
		"a shared network that nothing uses": func(p comparedPair) {
			p.setLink("lvs1", "eth9", "10.9.0.1/24", true)
			p.setLink("lvs2", "eth9", "10.9.0.2/24", false)
		},
		"a default route that nothing uses": func(p comparedPair) { p.loseManagementRoute("lvs1") },
		"DHCP renewals": func(p comparedPair) {
			for range 3 {
				p.setDefaultRoute("lvs1", true)
				settle(7 * time.Second)
				p.setDefaultRoute("lvs1", false)
				settle(routeEvery)
			}
		},
	}
	for name, event := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startCompared(t, func(v *config.VRRP) { v.Track = append(v.Track, weighted(scripted, -60)) })
				defer p.end()
				p.wantNoMove("with "+name, func() { event(p) })
			})
		})
	}
}

// A rule for the VIP may only close the port on the node that holds it.
func TestFaultThatFollowsTheVIPMovesItOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startCompared(t, nil)
		defer p.end()
		follow := func(seconds int) {
			for range seconds {
				for name, n := range p.nodes {
					inferredFaults["a closed port"](p, name, n.holdsVIP())
				}
				settle(time.Second)
			}
		}
		follow(15)
		p.wantOnlyMaster("at first", "lvs2")
		p.wantNoMove("later", func() { follow(10) })
	})
}

func TestTrackerThatFailsOnBothNodesDisablesNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startCompared(t, func(v *config.VRRP) { v.Track = append(v.Track, scripted) })
		defer p.end()
		p.wantNoMove("with the script down on both", func() {
			p.nodes["lvs2"].sendVerdict(scripted.Target(), healthcheck.Down)
			settle(time.Second)
			p.nodes["lvs1"].sendVerdict(scripted.Target(), healthcheck.Down)
			p.setDefaultRoute("lvs2", true)
		})
		p.killProxy("lvs1")
		settle(2 * time.Second)
		p.wantOnlyMaster("without the proxy", "lvs2")
	})
}

func withRouteScript(v *config.VRRP) {
	v.Notify = &config.Notify{On: map[string]config.NotifyHook{"master": {Command: []string{"/add-route"}}}}
}

func TestBackupNeedsNoRouteThatAScriptMayAdd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startCompared(t, withRouteScript)
		defer p.end()
		p.setDefaultRoute("lvs2", true)
		settle(givesWayWithin)
		status, err := p.nodes["lvs1"].director.backend.Status(t.Context())
		if err != nil || status.Pair.State != api.PairOK {
			t.Errorf("without the route, the verdict is %q, %v", status.Pair.Text, err)
		}

		// If the script hasn't added it, another try would only bring the outage back.
		p.setDefaultRoute("lvs2", false)
		p.setDefaultRoute("lvs1", true)
		settle(givesWayWithin)
		p.wantOnlyMaster("without the route", "lvs2")
		result, err := p.nodes["lvs1"].director.backend.Failback(t.Context(), api.FailbackRequest{})
		if err != nil || result.Done {
			t.Errorf("the failback gives %+v, %v; want a refusal", result, err)
		}
	})
}

func TestRouteThatClientsUseCountsAfterEitherNodeRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startCompared(t, nil)
		defer p.end()
		p.loseManagementRoute("lvs2")
		settle(givesWayWithin)
		p.wantState("without routed clients", api.PairOK)
		p.nodes["lvs1"].usedWays.Store(&[]string{"IPv4 default route"})
		settle(3 * routeEvery)
		p.nodes["lvs1"].usedWays.Store(nil)
		for _, name := range []string{"lvs1", "lvs2"} {
			p.nodes[name].replaceDirector()
			p.wantState("with a new director on "+name, api.PairNotRedundant)
		}
	})
}

func TestNewDirectorKnowsThatARouteHasVanished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startCompared(t, nil)
		defer p.end()
		p.setDefaultRoute("lvs2", true)
		settle(givesWayWithin)
		p.nodes["lvs2"].replaceDirector()
		p.wantState("with a new director", api.PairNotRedundant)
		if got := p.nodes["lvs2"].priority(); got == vrrp.LastResort {
			t.Error("the route lowers the priority, although the nodes can compare their routes")
		}
	})
}

func (n *testNode) replaceDirector() {
	n.killDirector()
	_ = n.endDirector()
	n.startDirector()
	n.reportLinks()
	settle(10 * time.Second)
}

func (n *testNode) priority() (priority uint8) {
	n.onLoop(func() { priority = n.director.tracking.priorities["edge"].Priority })
	return priority
}

// wantState fails unless lvs1 reports that state, with the cause "network" for a bad one.
func (p comparedPair) wantState(when string, want api.PairState) {
	p.Helper()
	s, err := p.nodes["lvs1"].director.backend.Status(p.Context())
	testenv.Must(p, err)
	if s.Pair.State != want || (want != api.PairOK && s.Pair.Cause != api.CauseNetwork) {
		p.Errorf("%s, the verdict is %q", when, s.Pair.Text)
	}
}

// The other node may run keepalived, or port 9513 may be closed.
func TestVanishedRouteLowersThePriorityWithoutStatusMessages(t *testing.T) {
	testenv.Simulation(t)
	synctest.Test(t, func(t *testing.T) {
		p := startCompared(t, nil)
		defer p.end()
		for _, n := range p.nodes {
			n.reportLinks()
		}
		p.wire.setCut(true)
		settle(givesWayWithin)
		for _, step := range []struct {
			first  string
			broken bool
		}{{"lvs1", true}, {"lvs2", false}} {
			p.wantNoMove("after "+step.first+" changed first", func() {
				p.setDefaultRoute(step.first, step.broken)
				settle(time.Second)
				p.setDefaultRoute(peerOf[step.first], step.broken)
			})
		}
		settle(time.Minute)
		p.setDefaultRoute("lvs1", true)
		settle(givesWayWithin)
		p.wantOnlyMaster("without the route", "lvs2")
	})
}

func TestRouteFromTheVIPMayLeaveWithIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startCompared(t, nil)
		defer p.end()
		old := p.nodes["lvs1"]
		fromVIP := netif.Route{Interface: old.config.VRRP[0].Interface, Source: old.config.VIPs()[0]}
		locked(&old.host.Mu, func() { old.host.Route = func(netip.Addr) (netif.Route, error) { return fromVIP, nil } })
		settle(routeEvery)
		_, err := old.director.backend.Failover(p.Context(), api.FailoverRequest{})
		testenv.Must(t, err)
		p.setDefaultRoute("lvs1", true)
		settle(givesWayWithin)
		p.wantState("after the handover", api.PairOK)
	})
}

func TestBackupNeedsARouteThatItHasHadWithoutTheVIP(t *testing.T) {
	testenv.Simulation(t)
	synctest.Test(t, func(t *testing.T) {
		p := startCompared(t, withRouteScript)
		defer p.end()
		settle(2*time.Minute + routeEvery)
		p.setDefaultRoute("lvs2", true)
		settle(givesWayWithin)
		p.wantState("without the route", api.PairNotRedundant)
		p.wantNoMove("without a route on either node", func() { p.setDefaultRoute("lvs1", true) })
	})
}

func TestMasterThatKeepsTheVIPDespiteAFaultIsNotOK(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startCompared(t, nil)
		defer p.end()
		p.setBackendLink("lvs2", true)
		settle(10 * time.Second)
		_, err := p.nodes["lvs1"].director.backend.Failover(t.Context(), api.FailoverRequest{Force: true})
		testenv.Must(t, err)
		settle(givesWayWithin)
		for name, n := range p.nodes {
			s, err := n.director.backend.Status(t.Context())
			testenv.Must(t, err)
			if s.Pair.State != api.PairNotRedundant || s.Pair.Cause != api.CauseNetwork || !strings.Contains(s.Pair.Remedy, "10.5.0.0/24") {
				t.Errorf("%s says %+v", name, s.Pair)
			}
		}
	})
}
