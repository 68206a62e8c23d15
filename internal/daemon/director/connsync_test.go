package director

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

var syncStarts = []string{
	"starting the master sync daemon on eth1 with id 51", "starting the backup sync daemon on eth1 with id 51",
}

var syncStops = []string{
	"stopping the master sync daemon on eth1 with id 51", "stopping the backup sync daemon on eth1 with id 51",
}

func startSyncingMaster(t *testing.T) *testNode {
	n := startAlone(t, func(n *testNode) { n.config = configtest.ConnectionSync("lvs1") })
	settle(time.Second)
	wantCalls(t, n.host, "at the start", syncStarts...)
	settle(2 * election)
	return n
}

func TestSyncRunsFromStartToStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startSyncingMaster(t)
		defer n.end()
		status, err := n.director.backend.Status(t.Context())
		testenv.Must(t, err)
		s := status.Sync
		if s == nil {
			t.Fatal("the status lacks the connection sync")
		}
		port := n.director.index.Config.Sync.Port
		wantBacklog := api.SyncBacklog{Unread: uint64(port), Lost: 3} // the fake host reports the port as Unread
		if s.Backlog == nil || *s.Backlog != wantBacklog {
			t.Errorf("backlog %+v, want that of the port", s.Backlog)
		}
		sends := s.Sends != nil && *s.Sends
		listens := s.Listens != nil && *s.Listens
		if !sends || !listens {
			t.Errorf("status = %+v, want that it sends and listens", s)
		}
		n.host.Did()
		began := time.Now()
		if err := n.stopDirector(); err != nil {
			t.Errorf("stopping: %v", err)
		}
		got := n.host.Did()
		i := slices.Index(got, syncStops[0])
		wantAtEnd := append(slices.Clone(syncStops), "restore sysctls")
		if i < 0 || !slices.Equal(got[i:], wantAtEnd) {
			t.Errorf("the stop did %q, want the sync stopped at its end", got)
		}
		if took := time.Since(began); took < 2*time.Second {
			t.Errorf("it stopped after %v, want it to wait until the kernel has sent its buffered states", took)
		}
	})
}

func TestSyncOutlivesTheDirector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startSyncingMaster(t)
		defer n.end()
		n.host.Did()
		n.killDirector()
		settle(time.Second)
		n.startDirector()
		settle(20 * time.Second)
		wantCalls(t, n.host, "after the crash of the director", "announce 192.0.2.100")
	})
}

func TestSyncFollowsAReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startSyncingMaster(t)
		defer n.end()
		n.host.Did()
		next := configtest.ConnectionSync("lvs1")
		next.Sync.TTL = 2
		n.reload(next)
		settle(time.Second)
		wantCalls(t, n.host, "another time to live", syncStops[0], syncStarts[0], syncStops[1], syncStarts[1])
		n.reload(configtest.Pair("lvs1"))
		settle(time.Second)
		wantCalls(t, n.host, "no sync any more", syncStops...)
		settle(30 * time.Second)
		daemon := ipvsctl.SyncDaemon{Role: ipvsctl.SyncMaster, Interface: "eth1", ID: 51}
		if err := n.host.FakeSync.StartSync(t.Context(), daemon); err != nil {
			t.Fatal(err)
		}
		settle(30 * time.Second)
		wantCalls(t, n.host, "a daemon of another program")
	})
}

// An operator may have run ipvsadm --stop-daemon.
func TestAStoppedSyncIsStartedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startSyncingMaster(t)
		defer n.end()
		n.host.Did()
		backup := ipvsctl.SyncDaemon{Role: ipvsctl.SyncBackup}
		if err := n.host.FakeSync.StopSync(t.Context(), backup); err != nil {
			t.Fatal(err)
		}
		settle(2 * apply.SweepEvery)
		wantCalls(t, n.host, "after the backup was stopped", syncStarts[1])
	})
}

// If the interface of a sync daemon disappears or changes its address, the kernel still lists the daemon as running.
func TestSyncRestartsWithItsInterface(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startSyncingMaster(t)
		defer n.end()
		n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth1")})
		n.director.watchKernel(netif.Event{Kind: netif.Synced})
		settle(time.Second)
		tests := map[string][]netif.EventKind{
			"the interface was made anew":       {netif.LinkGone, netif.LinkNew, netif.LinkUp},
			"the interface has another address": {netif.AddressGone, netif.AddressNew},
		}
		for what, events := range tests {
			n.host.Did()
			for _, kind := range events {
				n.director.watchKernel(netif.Event{Kind: kind, Link: link("eth1")})
			}
			settle(time.Second)
			wantCalls(t, n.host, what, slices.Concat(syncStops, syncStarts)...)
		}
	})
}

func TestAForeignSyncDaemonIsLeftAndShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			n.config = configtest.ConnectionSync("lvs1")
			foreign := ipvsctl.SyncDaemon{Role: ipvsctl.SyncMaster, Interface: "eth1", ID: 7}
			if err := n.host.FakeSync.StartSync(t.Context(), foreign); err != nil {
				t.Fatal(err)
			}
		})
		defer n.end()
		settle(2 * election)
		status, err := n.director.backend.Status(t.Context())
		const problem = "another program has started the master sync daemon on eth1 with id 7"
		if err != nil || !mentions(status.Problems, problem) {
			t.Errorf("problems = %q, %v, want the foreign daemon", status.Problems, err)
		}
		if state, _ := n.role(); state != vrrp.Master || !n.holdsVIP() {
			t.Errorf("state %v, address held %v, want a master all the same", state, n.holdsVIP())
		}
	})
}
