package director

import (
	"bytes"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/peertable"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// startCopyingPair returns a pair with connection sync, whose master has one connection. It calls prepare, which may be
// nil, before it starts each node.
func startCopyingPair(t *testing.T, prepare func(*testNode)) (master, backup *testNode) {
	segment := &applytest.Segment{}
	p := startPairWith(t, func(n *testNode) {
		n.host.Segment = segment
		n.config.Sync = configtest.ConnectionSync("lvs1").Sync
		n.host.ConnTable = []ipvsctl.Connection{{Protocol: ipvsctl.TCP, Virtual: n.config.Services[0].Listen[0]}}
		if prepare != nil {
			prepare(n)
		}
	})
	return p.nodes["lvs1"], p.nodes["lvs2"]
}

func TestMasterCopiesItsTableAroundAHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const copied = "copy 1 connections"
		master, backup := startCopyingPair(t, nil)
		defer master.end()
		defer backup.end()
		if calls := backup.host.Did(); slices.Contains(calls, copied) {
			t.Errorf("the backup has copied its table: %q", calls)
		}
		master.host.Did()
		result, err := master.director.backend.Failover(t.Context(), api.FailoverRequest{})
		testenv.Must(t, err)
		if calls := master.host.Did(); !result.Done || slices.Index(calls, copied) != 0 {
			t.Errorf("the result is %+v after the calls %q, want the copy first", result, calls)
		}
		backup.host.Did()
		settle(5 * time.Second)
		if calls := backup.host.Did(); !slices.Contains(calls, copied) {
			t.Errorf("the new master has not copied its table to the old one: %q", calls)
		}
	})
}

func TestEachTakeoverEndsByCorrectingRevivedEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The entry isn't a learned one, so only the correction sends it to this node's own kernel.
		master, backup := startCopyingPair(t, func(n *testNode) { n.host.ClientsClose = true })
		defer master.end()
		defer backup.end()
		for range 3 {
			settle(time.Minute)
			backup.host.Did()
			_, err := master.director.backend.Failover(t.Context(), api.FailoverRequest{})
			testenv.Must(t, err)
			master, backup = backup, master
			settle(time.Minute)
			calls := master.host.Did()
			if n := strings.Count(strings.Join(calls, "\n"), "close 1 connections"); n != 1 {
				t.Errorf("the new master has made %d corrections, want one: %q", n, calls)
			}
		}
	})
}

func TestTakeoverThatCannotWatchForClosesWarnsOnceAndCopiesAnyway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		master, backup := startCopyingPair(t, func(n *testNode) {
			if n.config.Node == "lvs2" {
				n.host.WatchError = syscall.EAFNOSUPPORT
				n.log = slog.New(slog.NewTextHandler(&log, nil))
			}
		})
		defer master.end()
		defer backup.end()
		_, err := master.director.backend.Failover(t.Context(), api.FailoverRequest{})
		testenv.Must(t, err)
		settle(time.Minute)
		if calls := backup.host.Did(); !backup.holdsVIP() || !slices.Contains(calls, "copy 1 connections") {
			t.Errorf("the new master should hold the VIP and copy its table, but its calls are %q", calls)
		}
		if n := strings.Count(log.String(), syscall.EAFNOSUPPORT.Error()); n != 1 {
			t.Errorf("the log shows the error %d times, want once:\n%s", n, log.String())
		}
	})
}

func TestHandoverWaitsForASlowCopyOnlyForSomeTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, backup := startCopyingPair(t, func(n *testNode) { n.host.CopyTakes = time.Hour })
		defer master.end()
		defer backup.end()
		if !master.holdsVIP() {
			t.Fatal("the takeover waits for the copy")
		}
		began := time.Now()
		result, err := master.director.backend.Failover(t.Context(), api.FailoverRequest{})
		testenv.Must(t, err)
		waited := time.Since(began)
		h := only(t, "handovers", result.Handovers)
		if !result.Done || h.Connections.Uncopied != "it takes longer than 5s" || waited > 2*handoverCopyTimeout {
			t.Errorf("after %v, the result is %+v", waited, result)
		}
	})
}

func TestLingerLastsUnlessTheSuccessorHasTheConnections(t *testing.T) {
	for learned, lasts := range map[string]bool{"ESTABLISHED": false, "TIME_WAIT": true} {
		synctest.Test(t, func(t *testing.T) {
			segment := &applytest.Segment{}
			states := map[string]string{"lvs1": "ESTABLISHED", "lvs2": learned}
			p := startPairWith(t, func(n *testNode) {
				c := n.config
				c.Sync = configtest.ConnectionSync("lvs1").Sync
				c.VRRP[0].Linger = time.Minute
				own := netif.Address{Interface: "eth0", Prefix: netip.MustParsePrefix(addressOf[c.Node] + "/24")}
				entry := ipvsctl.Connection{Protocol: ipvsctl.TCP, Virtual: c.Services[0].Listen[0], State: states[c.Node]}
				entry.Learned = c.Node == "lvs2"
				n.host.Segment = segment
				n.host.Present = []netif.PresentAddress{{Address: own}}
				n.host.ConnTable = []ipvsctl.Connection{entry}
			})
			defer p.end()
			for _, n := range p.nodes {
				eth0 := link("eth0")
				eth0.MAC = net.HardwareAddr{2, 0, 0, 0, 0, 1}
				n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: eth0})
				n.sendPool(healthcheck.Up)
			}
			settle(election)
			master := p.nodes["lvs1"]
			master.setConnections(dest("11"), 1)
			result, err := master.director.backend.Failover(t.Context(), api.FailoverRequest{})
			testenv.Must(t, err)
			only(t, "lingers", result.Lingers)

			settle(peertable.CountInterval + desired.QuietTime + 2*peermsg.Every)
			s, err := master.director.backend.Status(t.Context())
			testenv.Must(t, err)
			if (len(s.Lingers) > 0) != lasts {
				t.Errorf("if the successor's entry is %s, the lingers are %+v", learned, s.Lingers)
			}
		})
	}
}

func TestMasterWarnsWhileTheSyncDoesNotArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, backup := startCopyingPair(t, nil)
		defer master.end()
		defer backup.end()
		client := netip.MustParseAddrPort("198.51.100.7:1")
		open := ipvsctl.Connection{Protocol: ipvsctl.TCP, Client: client, State: "ESTABLISHED"}
		warns := func(n *testNode, table ipvsctl.Connection) bool {
			n.host.Mu.Lock()
			n.host.ConnTable = []ipvsctl.Connection{table}
			n.host.Mu.Unlock()
			settle(time.Minute)
			s, err := master.director.backend.Status(t.Context())
			testenv.Must(t, err)
			named := strings.Contains(master.problems(), "does not arrive: lvs2 has learned no connection")
			if named != slices.Equal(s.Sync.Missing, []string{"lvs2"}) {
				t.Errorf("the sync is missing on %q, but the problems are %q", s.Sync.Missing, s.Problems)
			}
			return named
		}
		if !warns(master, open) {
			t.Error("no warning after a minute")
		}
		open.Learned = true
		if warns(backup, open) {
			t.Error("the warning stays after the backup has learned the connection")
		}
	})
}
