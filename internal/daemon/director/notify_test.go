package director

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// allHooks returns hooks that run a program "/STATE" for each state.
func allHooks() *config.Notify {
	n := &config.Notify{
		On:      map[string]config.NotifyHook{},
		User:    "nobody",
		Timeout: 10 * time.Second,
	}
	for _, state := range config.NotifyStates() {
		n.On[state] = config.NotifyHook{Command: []string{"/" + state}}
	}
	delete(n.On, "verdict") // it runs beside the others, in no fixed order
	return n
}

// withTrackerAndHooks configures a node as lvs1 with a tracked script and all hooks.
func withTrackerAndHooks(n *testNode) {
	c := trackedBy("lvs1", scripted)
	n.config = withHooks(c)
}

// withHooks adds all hooks to the first virtual router.
func withHooks(c *config.Config) *config.Config {
	c.VRRP[0].Notify = allHooks()
	return c
}

func (n *testNode) wantPrograms(when string, want ...string) {
	n.t.Helper()
	if got := n.programs(); !slices.Equal(got, want) {
		n.t.Errorf("%s: %q, want %q", when, got, want)
	}
}

// Hooks run at the end of a takeover, when the addresses and the IPVS table are in place.
func TestHooksRunInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, withTrackerAndHooks)
		defer n.end()
		settle(time.Second)
		n.wantPrograms("before the first check")
		n.sendVerdict(scripted.Target(), healthcheck.Up)
		settle(10 * time.Millisecond)
		n.wantPrograms("as a backup", "/backup", "/any INSTANCE edge BACKUP 150")
		settle(election)
		if !n.holdsVIP() {
			t.Fatal("not master")
		}
		n.wantPrograms("as a master", "/master", "/any INSTANCE edge MASTER 150")
		settle(2 * time.Second) // until the hooks can't have caused the failure
		n.sendVerdict(scripted.Target(), healthcheck.Down)
		settle(10 * time.Millisecond)
		n.wantPrograms("at once when the tracker fails", "/fault", "/any INSTANCE edge FAULT 150")
		settle(2 * election)
		n.wantPrograms("at the end of the handover")
		n.sendVerdict(scripted.Target(), healthcheck.Up)
		settle(election)
		n.wantPrograms("with the tracker up",
			"/backup", "/any INSTANCE edge BACKUP 150", "/master", "/any INSTANCE edge MASTER 150")
	})
}

// Stop hooks run while the addresses still exist, and the stop waits for them.
func TestStopHooksRunBeforeExit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			n.config = withHooks(configtest.Pair("lvs1"))
			n.takes = 6 * time.Second
		})
		defer n.end()
		settle(6 * election)
		n.programs()
		begun := time.Now()
		stopped := make(chan error)
		go func() { stopped <- n.stopDirector() }()
		settle(10 * time.Millisecond)
		n.wantPrograms("at the beginning of the stop", "/stop")
		if !n.holdsVIP() {
			t.Error("the address went before the program ran")
		}
		if err := <-stopped; err != nil {
			t.Errorf("the stop: %v", err)
		}
		n.wantPrograms("until the end", "/any INSTANCE edge STOP 150")
		// No node takes over, so the handover ends after four seconds. The programs take twelve.
		if took := time.Since(begun); took < 12*time.Second || took > 15*time.Second {
			t.Errorf("the stop took %v", took)
		}
	})
}

// beginFailover starts a handover without waiting for its end.
func (n *testNode) beginFailover() {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = n.director.backend.Failover(ctx, api.FailoverRequest{})
	}()
	n.cleanups = append(n.cleanups, func() {
		cancel()
		<-done
	})
}

// A virtual router that is not in the election, or is handed over, has no transition at a stop.
func TestStopIsAlwaysTheLastState(t *testing.T) {
	tests := map[string]func(*testNode){
		"in fault": func(n *testNode) {
			n.sendVerdict(scripted.Target(), healthcheck.Down)
			settle(2 * election)
			n.wantPrograms("with the tracker down", "/fault", "/any INSTANCE edge FAULT 150")
		},
		"in a handover": func(n *testNode) {
			n.beginFailover()
			settle(100 * time.Millisecond)
			if n.stateOf("edge") != vrrp.Leaving {
				n.t.Fatal("the handover has not begun")
			}
		},
	}
	for name, before := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := startAlone(t, withTrackerAndHooks)
				defer n.end()
				n.sendVerdict(scripted.Target(), healthcheck.Up)
				settle(2 * election)
				n.programs()
				before(n)
				if err := n.stopDirector(); err != nil {
					t.Errorf("the stop: %v", err)
				}
				n.wantPrograms("at the stop", "/stop", "/any INSTANCE edge STOP 150")
			})
		})
	}
}

func TestFaultAtTheStartIsReported(t *testing.T) {
	tests := map[string]func(*testNode){
		"tracker down": func(n *testNode) { n.sendVerdict(scripted.Target(), healthcheck.Down) },
		"link down":    func(n *testNode) { n.network.(*vrrptest.Host).SetExists(false) },
	}
	for name, fail := range tests {
		synctest.Test(t, func(t *testing.T) {
			n := startAlone(t, func(n *testNode) {
				withTrackerAndHooks(n)
				fail(n)
			})
			defer n.end()
			settle(time.Second)
			n.wantPrograms(name, "/fault", "/any INSTANCE edge FAULT 150")
			s, err := n.director.backend.Status(t.Context())
			if err != nil || s.Routers[0].Reason != name {
				t.Errorf("the status has the reason %q, %v; want %q", s.Routers[0].Reason, err, name)
			}
		})
	}
}

// If a tracker fails during a handover, the hooks report only the fault when the handover ends.
func TestFaultDuringHandoverIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, withTrackerAndHooks)
		defer n.end()
		n.sendVerdict(scripted.Target(), healthcheck.Up)
		settle(2 * election)
		n.programs()
		n.beginFailover()
		settle(100 * time.Millisecond)
		n.sendVerdict(scripted.Target(), healthcheck.Down)
		settle(2 * election)
		n.wantPrograms("with the tracker down", "/fault", "/any INSTANCE edge FAULT 150")
	})
}

// A slow hook delays neither a takeover nor an advert.
func TestSlowProgramDelaysNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			n.config = withHooks(configtest.Pair("lvs1"))
			n.takes = time.Hour
		})
		defer n.end()
		settle(election)
		if !n.holdsVIP() {
			t.Error("not master while a program runs")
		}
		n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth0")})
		n.director.watchKernel(netif.Event{Kind: netif.LinkDown, Link: link("eth0")})
		settle(time.Second)
		if n.holdsVIP() {
			t.Error("the address is still there without a link")
		}
	})
}

// After a crash the next director repeats no notifications, and delivers the missing ones.
func TestNotificationsOutliveTheDirector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) { n.config = withHooks(configtest.Pair("lvs1")) })
		defer n.end()
		settle(2 * election)
		n.programs()
		n.killDirector()
		n.startDirector()
		settle(2 * election)
		n.wantPrograms("the same state under a new director process")
		n.mu.Lock()
		n.takes = time.Hour
		n.mu.Unlock()
		n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth0")})
		n.director.watchKernel(netif.Event{Kind: netif.LinkDown, Link: link("eth0")})
		settle(time.Second)
		n.wantPrograms("before its death", "/fault")
		n.killDirector()
		n.startDirector()
		settle(time.Second)
		n.wantPrograms("after its death", "/fault")
	})
}

func TestReloadNotifiesNewHooksAndReportsRemovedRouters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, nil)
		defer n.end()
		settle(election)
		n.setFile(withHooks(configtest.Pair("lvs1")), nil)
		if _, err := n.director.backend.Reload(t.Context()); err != nil {
			t.Fatal(err)
		}
		settle(10 * time.Millisecond)
		n.wantPrograms("newly told", "/master", "/any INSTANCE edge MASTER 150")
		next := configtest.Pair("lvs1")
		next.VRRP[0].Name = "renamed"
		next.Services[0].VRRP = "renamed"
		n.setFile(next, nil)
		if _, err := n.director.backend.Reload(t.Context()); err != nil {
			t.Fatal(err)
		}
		settle(10 * time.Millisecond)
		n.wantPrograms("gone", "/stop", "/any INSTANCE edge STOP 0")
	})
}

func TestGroupIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, one, two := groupPair(t, scripted)
		defer one.end()
		defer two.end()
		next := grouped("lvs1", scripted)
		next.SyncGroups[0].Notify = allHooks()
		one.setFile(next, nil)
		if _, err := one.director.backend.Reload(t.Context()); err != nil {
			t.Fatal(err)
		}
		settle(2 * time.Second)
		one.wantPrograms("as masters", "/master", "/any GROUP both MASTER 0")
		one.sendVerdict(scripted.Target(), healthcheck.Down)
		settle(2 * time.Second)
		one.wantPrograms("with a tracker down", "/fault", "/any GROUP both FAULT 0")
		one.sendVerdict(scripted.Target(), healthcheck.Up)
		settle(2 * election)
		one.wantPrograms("and up", "/backup", "/any GROUP both BACKUP 0", "/master", "/any GROUP both MASTER 0")
	})
}

// Hooks see the virtual routers of both address families as one.
func TestBothFamiliesAreReportedAsOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			n.config = withHooks(configtest.Pair("lvs1"))
			edge := &n.config.VRRP[0]
			edge.Addresses = append(edge.Addresses, netip.MustParsePrefix("2001:db8::100/64"))
			lan := vrrptest.NewLAN()
			n.network = lan.Host("lvs1", "eth0", netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("fe80::1"))
		})
		defer n.end()
		settle(2 * election)
		n.wantPrograms("from the start to mastership",
			"/backup", "/any INSTANCE edge BACKUP 150", "/master", "/any INSTANCE edge MASTER 150")
	})
}

// Later events of the master must not replace the reason of the takeover.
func TestTakeoverKeepsItsReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reason := ""
		link := make(queued, 2)
		run := func(_ context.Context, c script.Command) (script.Result, error) {
			for _, v := range c.Env {
				if value, found := strings.CutPrefix(v, "HALDIR_REASON="); found {
					reason = value
				}
			}
			return script.Result{}, nil
		}
		c := withHooks(configtest.Pair("lvs1"))
		d := newIdleDirector(t, c, Options{Speaker: link, RunProgram: run})
		d.reconcile(time.Now())
		link.transition(t, vrrp.Master)
		rival := vrrp.Transition{
			Router: "edge",
			From:   vrrp.Master,
			To:     vrrp.Master,
			Reason: vrrp.ReasonRival,
			At:     time.Now(),
		}
		body, err := json.Marshal(rival)
		testenv.Must(t, err)
		link <- supervisor.Message{Kind: speaker.KindTransition, Body: body}

		d.handleSpeakerMessages(<-link)
		d.reconcile(time.Now())

		d.hooks.close(d.index.Config, true /* stopping */)
		if reason != string(vrrp.ReasonMasterDown) {
			t.Errorf("the hook got the reason %q, want %q", reason, vrrp.ReasonMasterDown)
		}
	})
}

func TestMissingLinkAtTheStartIsReported(t *testing.T) {
	var ran []string
	run := func(_ context.Context, c script.Command) (script.Result, error) {
		ran = append(ran, c.Args[0])
		return script.Result{}, nil
	}
	c := withHooks(configtest.Pair("lvs1"))
	d := newIdleDirector(t, c, Options{RunProgram: run})
	d.reconcile(time.Now())
	d.recordLink("eth0", false)
	d.reconcile(time.Now())
	d.hooks.close(d.index.Config, true /* stopping */)
	if !slices.Equal(ran, []string{"/fault", "/any"}) {
		t.Errorf("ran %q", ran)
	}
}
