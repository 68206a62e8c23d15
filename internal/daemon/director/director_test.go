package director

import (
	"context"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

const (
	// election is more than the time in which lvs1 becomes master after a cold start.
	election = 4 * time.Second
)

// startAlone starts lvs1 without a peer. prepare can change the node before.
func startAlone(t *testing.T, prepare func(*testNode)) *testNode {
	n := newSingleNode(t)
	if prepare != nil {
		prepare(n)
	}
	n.start()
	return n
}

// settle lets time pass, and then waits until all goroutines are idle.
func settle(d time.Duration) { synctest.Sleep(d) }

var takeover = []string{
	"ipvs adding service tcp 192.0.2.100:80",
	"ipvs adding destination 192.0.2.11:80 to service tcp 192.0.2.100:80",
	"add 192.0.2.100/24",
	"announce 192.0.2.100",
	"read back",
}

func TestTakeoverOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, nil)
		defer n.end()
		settle(time.Second)
		n.sendVerdict(configtest.Web1, healthcheck.Up)
		settle(time.Second)
		wantCalls(t, n.host, "as a backup")
		settle(election)
		got := n.host.Did()
		if len(got) != len(takeover) {
			t.Fatalf("takeover: %q, want %q", got, takeover)
		}
		for i, want := range takeover {
			if got[i] != want {
				t.Errorf("step %d of the takeover: %q, want %q", i, got[i], want)
			}
		}
	})
}

// Without the service, the gateway would forward the replies of NAT real servers to clients with the wrong source
// address.
func TestAGatewayComesAfterTheServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			n.config.VRRP[0].Also = []config.ExtraAddress{{Prefix: netip.MustParsePrefix("10.0.0.1/24")}}
			n.config.Services[0].Checks = nil
			n.config.Services[0].Real = n.config.Services[0].Real[:1]
		})
		defer n.end()
		settle(election)
		untilFirstAddress := slices.Clone(takeover[:3])
		want := append(untilFirstAddress, "add 10.0.0.1/24")
		got := n.host.Did()
		beginsAsWanted := len(got) >= len(want) && slices.Equal(got[:len(want)], want)
		if !beginsAsWanted {
			t.Errorf("taking over: %q, want first %q", got, want)
		}
	})
}

func TestColdStartTakesResidualAddressesAwayFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			n.host.Present = []netif.PresentAddress{
				{Address: configtest.VIP, Ours: true},
				{Interface: "eth0", Prefix: netip.MustParsePrefix("192.0.2.1/24")},
			}
		})
		defer n.end()
		synctest.Wait()
		wantCalls(t, n.host, "at the start", "remove 192.0.2.100/24")
		if len(n.host.Present) != 1 {
			t.Errorf("addresses left: %v, want only those of the host", n.host.Present)
		}
	})
}

func TestColdStartAdoptsTheTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			live := ipvsctl.Table{{
				Key:       configtest.WebKey,
				Scheduler: "wlc",
				Dests: []ipvsctl.Dest{
					{Key: dest("11"), Forward: ipvsctl.DR, Weight: 1},
				},
			}}
			if _, err := setTable(n.host, live); err != nil {
				t.Fatal(err)
			}
			n.host.Did()
		})
		defer n.end()
		settle(election)
		wantCalls(t, n.host, "taking over with the table in place",
			"add 192.0.2.100/24", "announce 192.0.2.100", "read back")
		sent := <-n.targets
		known := sent.Known
		if v := known[configtest.Web1]; v.Status != healthcheck.Up || !v.Known {
			t.Errorf("the checker got the verdict %+v of the server in the pool, want up", v)
		}
		if _, told := known[configtest.Web2]; told {
			t.Errorf("the checker got a verdict of a server that was not in the pool: %+v", known[configtest.Web2])
		}
	})
}

// The services that a killed master left are removed as soon as another node is known to be master.
func TestBackupTakesStaleServicesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lan := vrrptest.NewLAN()
		masterNetwork := lan.Host("lvs1", "eth0", netip.MustParseAddr("192.0.2.1"))
		master := newNode(t, configtest.Pair("lvs1"), masterNetwork, applytest.NewHost())
		defer master.end()
		master.start()
		settle(election)
		backupNetwork := lan.Host("lvs2", "eth0", netip.MustParseAddr("192.0.2.2"))
		backup := newNode(t, configtest.Pair("lvs2"), backupNetwork, applytest.NewHost())
		defer backup.end()
		table := ipvsctl.Table{{Key: configtest.WebKey, Scheduler: "wlc"}}
		if _, err := setTable(backup.host, table); err != nil {
			t.Fatal(err)
		}
		backup.start()
		settle(time.Second)
		if live, _ := backup.host.Table(t.Context()); len(live) != 1 {
			t.Errorf("services after 1 s: %v, want them untouched until the role is clear", live)
		}
		settle(2 * election)
		if live, _ := backup.host.Table(t.Context()); len(live) != 0 {
			t.Errorf("services of a backup: %v, want none", live)
		}
	})
}

// startMaster returns lvs1 as master with one server in the pool.
func startMaster(t *testing.T) *testNode {
	n := startAlone(t, nil)
	settle(time.Second)
	n.sendVerdict(configtest.Web1, healthcheck.Up)
	settle(election)
	n.host.Did()
	return n
}

func (n *testNode) role() (vrrp.State, time.Time) {
	var role desired.Role
	n.onLoop(func() { role = n.director.roles.byName["edge"] })
	return role.State, role.Since
}

func TestDirectorCrashIsNoEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		_, since := n.role()
		n.killDirector()
		n.startDirector()
		settle(20 * time.Second)
		// The new director announces the address again. Nothing else may change.
		wantCalls(t, n.host, "after the crash of the director", "announce 192.0.2.100")
		if state, sinceAfter := n.role(); state != vrrp.Master || !sinceAfter.Equal(since) {
			t.Errorf("after the crash: %v since %v, want master since %v", state, sinceAfter, since)
		}
	})
}

func TestRestartedDirectorKeepsRunningConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.killDirector()
		n.setFile(nil, applytest.ErrTest) // an operator is editing the file
		n.startDirector()
		settle(20 * time.Second)
		if state, _ := n.role(); state != vrrp.Master || !n.holdsVIP() {
			t.Errorf("state %v, address held %v, want master with its address", state, n.holdsVIP())
		}
		result, err := n.director.backend.Reload(t.Context())
		if err != nil || result.Applied {
			t.Errorf("reload of the wrong file: %+v, %v, want it refused", result, err)
		}
	})
}

func TestDirectorThatRestartsNeedsNoSysctls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.killDirector()
		n.host.Refuse = applytest.ErrTest // the interface of an address is missing
		n.startDirector()
		settle(20 * time.Second)
		if state, _ := n.role(); state != vrrp.Master || !n.holdsVIP() {
			t.Errorf("state %v, address held %v, want master with its address", state, n.holdsVIP())
		}
	})
}

func TestSpeakerCrashKeepsRoleAndAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		_, since := n.role()
		n.killSpeaker()
		synctest.Wait()
		setDied(t, time.Now())
		settle(50 * time.Millisecond)
		n.startSpeaker()
		settle(20 * time.Second)
		wantCalls(t, n.host, "after the crash of the speaker")
		if state, sinceAfter := n.role(); state != vrrp.Master || !sinceAfter.Equal(since) {
			t.Errorf("after the crash: %v since %v, want master since %v", state, sinceAfter, since)
		}
	})
}

// No other node has the address, so this node keeps it until it is master again.
func TestSpeakerThatWasDownTooLongListensFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.killSpeaker()
		setDied(t, time.Now())
		settle(5 * time.Second)
		n.startSpeaker()
		settle(time.Second)
		if state, _ := n.role(); state != vrrp.Backup {
			t.Errorf("after 5 s of silence: %v, want backup", state)
		}
		settle(election)
		if state, _ := n.role(); state != vrrp.Master {
			t.Errorf("after listening: %v, want master", state)
		}
		wantCalls(t, n.host, "after 5 s of silence", "announce 192.0.2.100")
	})
}

func TestCheckerCrashKeepsTheJudgements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		for len(n.targets) > 0 {
			<-n.targets
		}
		if err := n.atChecker.Send(supervisor.KindHello, "", supervisor.Hello{PID: 1}); err != nil {
			t.Fatal(err)
		}
		settle(20 * time.Second)
		wantCalls(t, n.host, "after the crash of the checker")
		select {
		case told := <-n.targets:
			if len(told.Targets) != 4 || told.Known[configtest.Web1].Status != healthcheck.Up {
				t.Errorf("the new checker got %+v, want 4 targets, and %s up", told, configtest.Web1)
			}
		default:
			t.Error("the new checker got no targets")
		}
	})
}

func TestOnlyFailedServerLeavesPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.sendVerdict(configtest.Web2, healthcheck.Up)
		settle(time.Second)
		n.host.Did()
		n.sendVerdict(configtest.Web1, healthcheck.Down)
		settle(time.Second)
		got := n.host.Did()
		if len(got) != 1 || !strings.HasPrefix(got[0], "ipvs deleting destination 192.0.2.11:80") {
			t.Errorf("after a server failed: %q, want only its deletion", got)
		}
	})
}

// At any time, at least one node must have the address.
func TestPlannedStopIsMakeBeforeBreak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, one, two := newTwoNodes(t)
		for _, n := range []*testNode{one, two} {
			n.start()
			defer n.end()
		}
		settle(2 * election)
		if !one.holdsVIP() || two.holdsVIP() {
			t.Fatalf("before the stop lvs1 has the address: %v, lvs2: %v, want true, false",
				one.holdsVIP(), two.holdsVIP())
		}
		stopped := make(chan error, 1)
		go func() { stopped <- one.stopDirector() }()
		moved := func() bool { return !one.holdsVIP() && two.holdsVIP() }
		for began := time.Now(); !moved(); {
			if time.Since(began) > election {
				t.Fatal("the VIP has not moved")
			}
			if !one.holdsVIP() && !two.holdsVIP() {
				t.Fatal("no node has the address")
			}
			settle(time.Millisecond)
		}
		if err := <-stopped; err != nil {
			t.Errorf("stopping: %v", err)
		}
		if len(one.host.Sysctls) != 0 {
			t.Errorf("sysctls left: %v", one.host.Sysctls)
		}
		if live, _ := one.host.Table(t.Context()); len(live) != 0 {
			t.Errorf("services left: %v", live)
		}
	})
}

func (n *testNode) holdsVIP() bool { return n.hasAddress(configtest.VIP.Prefix) }

func (n *testNode) hasAddress(vip netip.Prefix) bool {
	all, _ := n.host.Addresses(context.Background())
	return slices.ContainsFunc(all, func(p netif.PresentAddress) bool { return p.Prefix == vip })
}

func TestReloadAppliesOnlyTheDifference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		settle(20 * time.Second)
		n.host.Did()
		n.host.FakeTable.Reads()
		next := configtest.Pair("lvs1")
		next.Services[0].Real[0].Weight = 5
		n.setFile(next, nil)
		result, err := n.director.backend.Reload(t.Context())
		if err != nil || !result.Applied {
			t.Fatalf("reload: %+v, %v, want it applied", result, err)
		}
		want := []string{`service "web": real server 192.0.2.11: weight: 1 -> 5`}
		if !slices.Equal(result.Changes, want) {
			t.Errorf("changes %q, want %q", result.Changes, want)
		}
		got := n.host.Did()
		if len(got) != 1 || !strings.HasPrefix(got[0], "ipvs updating destination 192.0.2.11:80") {
			t.Errorf("calls %q, want the update of one weight", got)
		}
		if reads := n.host.FakeTable.Reads(); reads != 3 {
			t.Errorf("%d services read, want one by the reload, and before and after the operation", reads)
		}
		if state, _ := n.role(); state != vrrp.Master {
			t.Errorf("state %v, want master", state)
		}
	})
}

func TestRefusedReloadChangesNothing(t *testing.T) {
	wrong := config.Diagnostics{
		{File: "haldir.toml", Line: 3, Column: 1, Path: "vrrp.edge", Message: "one"},
		{File: "haldir.toml", Line: 9, Column: 1, Path: "vrrp.edge", Message: "two"},
	}
	tests := map[string]func(*testNode){
		"file": func(n *testNode) { n.setFile(nil, wrong) },
		"sysctl": func(n *testNode) {
			n.host.Refuse = applytest.ErrTest
			c := configtest.Pair("lvs1")
			c.Services[0].Forward = "nat"
			n.setFile(c, nil)
		},
		"socket": func(n *testNode) {
			c := configtest.Pair("lvs1")
			c.API.Socket = "/elsewhere"
			n.setFile(c, nil)
		},
	}
	for name, refuse := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := startMaster(t)
				defer n.end()
				before := n.director.index.Config
				refuse(n)
				result, err := n.director.backend.Reload(t.Context())
				if err != nil || result.Applied || len(result.Errors) == 0 {
					t.Errorf("reload: %+v, %v, want it refused with reasons", result, err)
				}
				if name == "file" && len(result.Errors) != 2 {
					t.Errorf("%d errors, want all 2 of the file", len(result.Errors))
				}
				settle(20 * time.Second)
				wantCalls(t, n.host, "after a refused reload")
				if n.director.index.Config != before {
					t.Error("the configuration was replaced")
				}
			})
		})
	}
}

func TestRemovedRouterHandsOverBeforeItsAddressGoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		next := configtest.Pair("lvs1")
		next.VRRP, next.Services = nil, nil
		n.setFile(next, nil)
		result, err := n.director.backend.Reload(t.Context())
		if err != nil || !result.Applied {
			t.Fatalf("reload: %+v, %v, want it applied", result, err)
		}
		settle(500 * time.Millisecond)
		if !n.holdsVIP() {
			t.Error("the address went before a successor could be heard")
		}
		settle(vrrp.HandoverBound(time.Second))
		if n.holdsVIP() {
			t.Error("the address is still there")
		}
	})
}

func TestRemovedServiceGoesAfterACrashToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.killDirector()
		next := configtest.Pair("lvs1")
		next.Services = nil
		n.setFile(next, nil)
		n.restarted = false // the whole node restarts, with a changed file
		n.startDirector()
		settle(time.Second)
		if live, _ := n.host.Table(t.Context()); len(live) != 0 {
			t.Errorf("services left in the kernel: %v", live)
		}
		got := n.host.Did()
		if !slices.Contains(got, "ipvs deleting service tcp 192.0.2.100:80") {
			t.Errorf("calls %q, want the deletion of the service", got)
		}
	})
}

func TestForeignServiceIsLeftAlone(t *testing.T) {
	foreign := ipvsctl.ServiceKey{
		Protocol: ipvsctl.UDP,
		Address:  netip.MustParseAddr("192.0.2.200"),
		Port:     53,
	}
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			table := ipvsctl.Table{{Key: foreign, Scheduler: "rr"}}
			if _, err := setTable(n.host, table); err != nil {
				t.Fatal(err)
			}
		})
		defer n.end()
		settle(election)
		status, err := n.director.backend.Status(t.Context())
		if err != nil || !slices.Equal(status.Foreign, []string{foreign.String()}) {
			t.Errorf("foreign services %v, %v, want %v", status.Foreign, err, foreign)
		}
		if err := n.stopDirector(); err != nil {
			t.Errorf("stopping: %v", err)
		}
		live, _ := n.host.Table(t.Context())
		if len(live) != 1 || live[0].Key != foreign {
			t.Errorf("after the stop: %v, want only the foreign service", live)
		}
	})
}

// setDied passes the time of the previous speaker's death to the next one, like the supervisor.
func setDied(t *testing.T, at time.Time) {
	t.Helper()
	name, value, _ := strings.Cut(supervisor.DiedEnvironment(at), "=")
	if err := os.Setenv(name, value); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Unsetenv(name) })
}
