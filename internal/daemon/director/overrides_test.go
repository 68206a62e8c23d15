package director

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// startDrainableMaster returns a master with two healthy servers and a drain of one minute.
func startDrainableMaster(t *testing.T) *testNode {
	n := startAlone(t, func(n *testNode) { n.config = drainConfig() })
	settle(time.Second)
	n.sendVerdict(configtest.Web1, healthcheck.Up)
	n.sendVerdict(configtest.Web2, healthcheck.Up)
	settle(election)
	n.host.Did()
	return n
}

func drainConfig() *config.Config {
	c := configtest.Pair("lvs1")
	c.Services[0].Pool.Drain = time.Minute
	return c
}

// dest returns the real server in 192.0.2.0/24 whose address has this last octet.
func dest(last string) ipvsctl.DestKey {
	return ipvsctl.DestKey{Address: netip.MustParseAddr("192.0.2." + last), Port: 80}
}

// setConnections sets the number of connections to a server.
func (n *testNode) setConnections(to ipvsctl.DestKey, active uint32) {
	n.host.FakeTable.Replace(configtest.WebKey, func(s *ipvsctl.LiveService) {
		for i := range s.Dests {
			if s.Dests[i].Key == to {
				s.Dests[i].ActiveConns = active
			}
		}
	})
}

func (n *testNode) order(action, real string) api.Server {
	n.t.Helper()
	ctx := asUser(n.t.Context(), "alice")
	server, err := n.director.backend.Order(ctx, api.Order{
		Action:  action,
		Service: "web",
		Real:    real,
		Reason:  "a disk",
	})
	if err != nil {
		n.t.Fatal(err)
	}
	return server
}

// The calls that set the weight of the second real server (to zero in a drain), delete it, and add it.
const (
	zero2   = "ipvs updating destination 192.0.2.12:80 of service tcp 192.0.2.100:80"
	delete2 = "ipvs deleting destination 192.0.2.12:80 from service tcp 192.0.2.100:80"
	add2    = "ipvs adding destination 192.0.2.12:80 to service tcp 192.0.2.100:80"
)

func TestDrainWaitsForTheLastConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDrainableMaster(t)
		defer n.end()
		n.setConnections(dest("12"), 1)
		server := n.order("drain", "192.0.2.12")
		d := server.Draining()
		asOrdered := d != nil && d.By == "alice" && d.Reason == "a disk"
		if !asOrdered {
			t.Errorf("the drain is %+v, want the one by alice", d)
		}
		if !server.Changed || server.Weight != 0 || server.Active != 1 {
			t.Errorf("the answer is %+v, want a change, weight 0, 1 connection", server)
		}
		settle(10 * time.Second)
		wantCalls(t, n.host, "with a connection left", zero2)
		n.setConnections(dest("12"), 0)
		settle(time.Second)
		wantCalls(t, n.host, "without connections", delete2)
		server, err := n.director.backend.Server(t.Context(), "web", "192.0.2.12")
		testenv.Must(t, err)
		d = server.Draining()
		drained := d != nil && !d.Ended.IsZero() && d.Left == 0
		if !drained || server.Loaded != 0 {
			t.Errorf("afterwards %+v, want it drained and out", server)
		}
		_, last := n.events(0)
		n.order("undrain", "192.0.2.12")
		settle(time.Second)
		wantCalls(t, n.host, "taken back", add2)
		n.wantEvents("the order", last, "operator undrain: web 192.0.2.12 (a disk), by alice")
	})
}

func TestDrainEndsAtItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDrainableMaster(t)
		defer n.end()
		n.setConnections(dest("12"), 3)
		n.order("drain", "192.0.2.12")
		settle(time.Minute + time.Second)
		wantCalls(t, n.host, "after the deadline", zero2, delete2)
		server, err := n.director.backend.Server(t.Context(), "web", "192.0.2.12")
		testenv.Must(t, err)
		d := server.Draining()
		if d == nil || d.Left != 3 {
			t.Errorf("afterwards %+v, want 3 connections cut", d)
		}
	})
}

func TestOrdersSurviveCrashAndReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDrainableMaster(t)
		defer n.end()
		n.order("disable", "192.0.2.12")
		wantCalls(t, n.host, "disabled", delete2)
		n.reload(drainConfig())
		n.killDirector()
		settle(time.Second)
		n.startDirector()
		settle(20 * time.Second)
		wantCalls(t, n.host, "after reload, crash and restart", "announce 192.0.2.100")
		status, err := n.director.backend.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		o := only(t, "overrides", status.Services[0].Real[1].Overrides)
		if o.What != "disable" || o.By != "alice" || o.Reason != "a disk" {
			t.Errorf("the status has %+v, want the order by alice", o)
		}
		if mentions(status.Problems, "192.0.2.12") {
			t.Errorf("problems %q, want none about the disabled server", status.Problems)
		}
		n.sendVerdict(configtest.Web2, healthcheck.Up)
		settle(time.Second)
		wantCalls(t, n.host, "judged while it is disabled")
		n.order("enable", "192.0.2.12")
		settle(time.Second)
		wantCalls(t, n.host, "enabled", add2)
		if _, err := os.Stat(filepath.Join(n.state, "overrides.json")); !os.IsNotExist(err) {
			t.Errorf("without an override there is still a file (%v)", err)
		}
	})
}

func TestReloadDropsOverridesOfRemovedServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDrainableMaster(t)
		defer n.end()
		n.order("disable", "192.0.2.12")
		next := drainConfig()
		next.Services[0].Real = next.Services[0].Real[:1]
		n.setFile(next, nil)
		result, err := n.director.backend.Reload(t.Context())
		aboutOverride := func(c string) bool {
			return strings.HasPrefix(c, `removed the override "disabled" of real server 192.0.2.12`)
		}
		if err != nil || !slices.ContainsFunc(result.Changes, aboutOverride) {
			t.Errorf("reload: %+v, %v, want a line about the removed override", result, err)
		}
		settle(time.Second)
		n.host.Did()
		n.reload(drainConfig())
		settle(time.Second)
		n.sendVerdict(configtest.Web2, healthcheck.Up)
		n.sendVerdict("dr 192.0.2.100:80 to 192.0.2.12:80", healthcheck.Up)
		settle(time.Second)
		wantCalls(t, n.host, "back in the configuration", add2)
	})
}

func TestUnsavedOrderIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDrainableMaster(t)
		defer n.end()
		if err := os.MkdirAll(filepath.Join(n.state, "overrides.json.new", "in the way"), 0o700); err != nil {
			t.Fatal(err)
		}
		_, err := n.director.backend.Order(t.Context(), api.Order{Action: "disable", Service: "web", Real: "192.0.2.12"})
		if err == nil || !strings.HasPrefix(err.Error(), "disable: done, but it will not survive a restart: ") {
			t.Errorf("the order: %v, want an error about the file", err)
		}
		settle(time.Second)
		wantCalls(t, n.host, "after the order that could not be saved", delete2)
	})
}

// A disk that does not answer holds up one goroutine, however many orders follow. Then the latest state is saved.
func TestHangingDiskHoldsUpOneGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDrainableMaster(t)
		defer n.end()
		disk := make(chan struct{})
		writes := 0
		n.onLoop(func() {
			folder := n.director.files.state
			write := folder.Write
			folder.Write = func(path string, value any) error {
				writes++
				<-disk
				return write(path, value)
			}
		})
		for _, action := range []string{"disable", "enable", "drain"} {
			_, err := n.director.backend.Order(t.Context(), api.Order{Action: action, Service: "web", Real: "192.0.2.12"})
			want := action + ": done, but it will not survive a restart: the disk does not answer"
			if err == nil || !strings.HasPrefix(err.Error(), want) {
				t.Errorf("the order: %v, want an error about the disk", err)
			}
		}
		synctest.Wait()
		if writes != 1 {
			t.Errorf("%d writes wait for the disk, want 1", writes)
		}
		close(disk)
		synctest.Wait()
		// Three files have waited behind the first write: the records, the overrides and the health.
		var saved desired.Overrides
		err := statefile.Load(n.director.files.overrides.Path(), &saved)
		testenv.Must(t, err)
		if len(saved) != 1 || saved[0].What != api.OverrideDrain || writes > 4 {
			t.Errorf("%d writes have saved %+v; want the drain", writes, saved)
		}
	})
}

func TestServerRemovedFromTheConfigurationDrains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDrainableMaster(t)
		defer n.end()
		n.setConnections(dest("12"), 1)
		next := drainConfig()
		next.Services[0].Real = next.Services[0].Real[:1]
		n.reload(next)
		settle(time.Second)
		wantCalls(t, n.host, "with a connection left", zero2)
		// A drain continues after a crash of the director.
		n.killDirector()
		settle(time.Second)
		n.startDirector()
		settle(5 * time.Second)
		wantCalls(t, n.host, "after a crash", "announce 192.0.2.100")
		status, err := n.director.backend.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		l := only(t, "leaving servers", status.Services[0].Leaving)
		if l.Address.String() != "192.0.2.12:80" || l.Active != 1 {
			t.Errorf("leaving: %+v, want the server with its connection", l)
		}
		n.setConnections(dest("12"), 0)
		settle(time.Second)
		wantCalls(t, n.host, "without connections", delete2)
	})
}

// If all processes of a node have crashed, its next start ends the drains of removed servers. It deletes their file,
// so that a later crash of the director process does not start them again.
func TestStartForgetsDrainingServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var path string
		n := startAlone(t, func(n *testNode) {
			path = filepath.Join(n.runDir, "leaving.json")
			if err := os.WriteFile(path, []byte("[{}]"), 0o600); err != nil {
				t.Fatal(err)
			}
		})
		defer n.end()
		settle(time.Second)
		if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s is still there: %v", path, err)
		}
	})
}

func TestRemovedServiceDrains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDrainableMaster(t)
		defer n.end()
		n.setConnections(dest("12"), 1)
		next := drainConfig()
		next.Services = nil
		n.reload(next)
		settle(20 * time.Second)
		zero1 := strings.Replace(zero2, "12:80", "11:80", 1)
		delete1 := strings.Replace(delete2, "12:80", "11:80", 1)
		wantCalls(t, n.host, "with a connection left", zero1, zero2, delete1)
		status, err := n.director.backend.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		r := only(t, "removed services", status.Removed)
		if r.Service != "tcp 192.0.2.100:80" || len(r.Leaving) != 1 {
			t.Errorf("removed: %+v, want the service with one server", r)
		}
		settle(time.Minute)
		wantCalls(t, n.host, "after the deadline", "ipvs deleting service tcp 192.0.2.100:80")
	})
}

func TestServerThatComesBackEndsItsDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDrainableMaster(t)
		defer n.end()
		n.setConnections(dest("12"), 1)
		next := drainConfig()
		next.Services[0].Real = next.Services[0].Real[:1]
		n.reload(next)
		n.reload(drainConfig())
		settle(2 * time.Minute)
		wantCalls(t, n.host, "removed and back", zero2, zero2)
	})
}

func TestRemovalWithoutADrainIsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.sendVerdict(configtest.Web2, healthcheck.Up)
		settle(time.Second)
		n.host.Did()
		next := configtest.Pair("lvs1")
		next.Services[0].Real = next.Services[0].Real[:1]
		n.reload(next)
		wantCalls(t, n.host, "removed", delete2)
	})
}

func TestSorryServerDrainsWhenTheQuorumIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDrainableMaster(t)
		defer n.end()
		c := drainConfig()
		c.Services[0].Pool.Sorry = &config.Real{Address: netip.MustParseAddr("192.0.2.13"), Weight: 1}
		n.reload(c)
		n.sendVerdict(configtest.Web1, healthcheck.Down)
		n.sendVerdict(configtest.Web2, healthcheck.Down)
		settle(time.Second)
		forSorryServer := func(what string) string {
			return strings.ReplaceAll(what, "192.0.2.12", "192.0.2.13")
		}
		delete1 := strings.Replace(delete2, "12:80", "11:80", 1)
		calls := n.host.Did()
		added := slices.Index(calls, forSorryServer(add2))
		lastDeleted := slices.Index(calls, delete2)
		addedInTime := added >= 0 && added <= lastDeleted
		if !addedInTime || !slices.Contains(calls, delete1) {
			t.Errorf("with all down: %q, want the sorry server added before the last one goes", calls)
		}
		n.setConnections(dest("13"), 1)
		n.sendVerdict(configtest.Web2, healthcheck.Up)
		settle(5 * time.Second)
		wantCalls(t, n.host, "with the quorum back", add2, forSorryServer(zero2))
		n.setConnections(dest("13"), 0)
		settle(time.Second)
		wantCalls(t, n.host, "when the sorry server has no connections left", forSorryServer(delete2))
	})
}

func TestRemovedServerIsCutOff(t *testing.T) {
	tests := map[string]func(*testNode){
		"when it dies": func(n *testNode) { n.sendVerdict(configtest.Web2, healthcheck.Down) },
		"when it dies after a crash of the director": func(n *testNode) {
			n.killDirector()
			settle(time.Second)
			n.startDirector()
			settle(5 * time.Second)
			n.host.Did()
			n.sendVerdict(configtest.Web2, healthcheck.Down)
		},
		"by disable": func(n *testNode) {
			server := n.order("disable", "192.0.2.12")
			if !server.Changed || server.Loaded != 0 {
				n.t.Errorf("disable: %+v, want the server to be gone", server)
			}
		},
	}
	for name, cut := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := startDrainableMaster(t)
				defer n.end()
				n.setConnections(dest("12"), 1)
				next := drainConfig()
				next.Services[0].Real = next.Services[0].Real[:1]
				n.reload(next)
				settle(time.Second)
				wantCalls(t, n.host, "with a connection left", zero2)
				status, err := n.director.backend.Status(t.Context())
				want := api.ConnectionTableStatus{Entries: 1, Buckets: 4096}
				if err != nil || status.ConnectionTable == nil || *status.ConnectionTable != want {
					t.Errorf("the connection table is %+v (%v), want %+v", status.ConnectionTable, err, want)
				}
				cut(n)
				settle(time.Second)
				wantCalls(t, n.host, name, delete2)
				checked := true
				err = n.director.do(t.Context(), func() {
					checked = n.director.health.probes.Has(configtest.Web2)
				})
				if err != nil || checked {
					t.Errorf("the server is still checked (%v)", err)
				}
			})
		})
	}
}

func TestReloadRefusesSourceNATThatTheKernelLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDrainableMaster(t)
		defer n.end()
		n.host.Mu.Lock()
		n.host.NoSNAT = errors.New("no nftables")
		n.host.Mu.Unlock()
		next := drainConfig()
		next.Services[0].Forward = "snat"
		n.setFile(next, nil)
		result, err := n.director.backend.Reload(t.Context())
		oneError := err == nil && !result.Applied && len(result.Errors) == 1
		if !oneError || !strings.Contains(result.Errors[0], `forward = "snat": no nftables`) {
			t.Errorf("reload: %+v, %v, want it refused", result, err)
		}
		settle(time.Second)
		wantCalls(t, n.host, "after the refusal")
	})
}

// The kernel needs seconds to try thousands of rules.
func TestReloadDoesNotTryUnchangedSourceNAT(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDrainableMaster(t)
		defer n.end()
		reloadWithWeight := func(weight uint32) {
			t.Helper()
			next := drainConfig()
			next.Services[0].Forward = "snat"
			next.Services[0].Real[0].Weight = weight
			n.setFile(next, nil)
			if result, err := n.director.backend.Reload(t.Context()); err != nil || !result.Applied {
				t.Fatalf("reload: %+v, %v", result, err)
			}
		}
		reloadWithWeight(7)
		n.host.Mu.Lock()
		n.host.NoSNAT = errors.New("the rules were tried")
		n.host.Mu.Unlock()
		reloadWithWeight(8)
	})
}
