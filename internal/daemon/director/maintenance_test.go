package director

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/handover"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// If the director dies before it has decided on the request, the node stays in the election, also after a restart.
func TestMaintenanceIsSavedOnlyAfterTheHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		ctx, hangUp := context.WithCancel(t.Context())
		answered := make(chan struct{})
		go func() {
			defer close(answered)
			if result, err := n.director.backend.Maintenance(ctx, api.MaintenanceRequest{On: true}); err == nil {
				t.Errorf("result %+v of a director that died", result)
			}
		}()
		settle(300 * time.Millisecond)
		_, err := os.Stat(filepath.Join(n.state, handover.MaintenanceFile))
		if !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the file exists before another node took over: %v", err)
		}
		n.killDirector()
		hangUp()
		<-answered
		n.startDirector()
		settle(2 * election)
		if !n.holdsVIP() || n.director.maintenance != nil {
			t.Errorf("the node holds its address: %v, in maintenance: %+v", n.holdsVIP(), n.director.maintenance)
		}
	})
}

// After its link was down for a moment, a node is not master, but may still be needed.
func TestMaintenanceIsRefusedAfterALinkWasDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.director.watchKernel(netif.Event{Kind: netif.LinkDown, Link: netif.Link{Name: "eth0"}})
		settle(100 * time.Millisecond)
		if n.holdsVIP() {
			t.Fatal("it is master without a link")
		}
		time.AfterFunc(time.Second, func() {
			n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: netif.Link{Name: "eth0"}})
		})
		result, err := n.director.backend.Maintenance(t.Context(), api.MaintenanceRequest{On: true})
		if err != nil || result.Refused != handover.StillNeeded || !n.holdsVIP() {
			t.Errorf("result %+v, %v, want it refused by a node that has its address (%v)", result, err, n.holdsVIP())
		}
	})
}

// Terminals show the reasons of operators, so these must be one line without escape codes.
func TestReasonsOfOperatorsAreCleaned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		const reason = "x\n2026-12-20 operator reload: applied\x1b[31m"
		request := api.MaintenanceRequest{On: true, Force: true, Reason: reason}
		if _, err := n.director.backend.Maintenance(t.Context(), request); err != nil {
			t.Fatal(err)
		}
		order := api.Order{Service: "web", Real: "192.0.2.11", Action: "disable", Reason: reason}
		if _, err := n.director.backend.Order(t.Context(), order); err != nil {
			t.Fatal(err)
		}
		status, err := n.director.backend.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		lines, _ := n.events(0)
		override := status.Services[0].Real[0].Overrides[0]
		lines = append(lines, status.Maintenance.Reason, override.Reason)
		for _, shown := range lines {
			if !safetext.IsLine(shown) {
				t.Errorf("shown is %q", shown)
			}
		}
	})
}

// The maintenance survives a crash of the director, and ends on time.
func TestMaintenanceEndsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		request := api.MaintenanceRequest{On: true, Force: true, For: api.MillisecondsOf(6 * time.Minute)}
		result, err := n.director.backend.Maintenance(t.Context(), request)
		testenv.Must(t, err)
		if !result.Done || time.Until(result.Maintenance.Until) < 5*time.Minute {
			t.Fatalf("result %+v", result)
		}
		settle(3 * time.Minute)
		n.killDirector()
		_ = n.endDirector()
		n.startDirector()
		settle(2 * time.Minute)
		if n.holdsVIP() {
			t.Error("it ended before its time")
		}
		settle(time.Minute + election)
		_, err = os.Stat(filepath.Join(n.state, handover.MaintenanceFile))
		if !n.holdsVIP() || !errors.Is(err, os.ErrNotExist) {
			t.Errorf("after its time it holds its address: %v; the file: %v", n.holdsVIP(), err)
		}
	})
}

// Each node is master of one virtual router, and operators request the maintenance of both nodes almost
// at the same time. Whatever the time between the requests, each address has a node afterwards.
func TestMaintenanceOnBothNodesLeavesOneInTheElection(t *testing.T) {
	for delay := time.Duration(0); delay <= 1500*time.Millisecond; delay += 75 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			one, two := activeActive(t)
			defer one.end()
			defer two.end()
			var results [2]api.MaintenanceResult
			var done sync.WaitGroup
			for i, n := range []*testNode{one, two} {
				done.Go(func() {
					if n == two {
						time.Sleep(delay)
					}
					var err error
					results[i], err = n.director.backend.Maintenance(t.Context(), api.MaintenanceRequest{On: true})
					if err != nil {
						t.Error(err)
					}
				})
			}
			done.Wait()
			settle(2 * election)
			for _, vip := range []netip.Prefix{configtest.VIP.Prefix, otherVIP} {
				if !one.hasAddress(vip) && !two.hasAddress(vip) {
					t.Errorf("second request after %v: no node has %v; results %+v", delay, vip, results)
				}
			}
			for i, n := range []*testNode{one, two} {
				_, err := os.Stat(filepath.Join(n.state, handover.MaintenanceFile))
				accepted := results[i].Refused == ""
				saved := !errors.Is(err, os.ErrNotExist)
				if results[i].Done != accepted || saved != accepted {
					t.Errorf("second request after %v: result %d is %+v; the file: %v", delay, i, results[i], err)
				}
			}
		})
	}
}

// A node can become master in the moment in which the maintenance begins.
func TestMaintenanceOfAMasterWithoutSuccessorEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		d := n.director
		late := &lateMaster{handoverNode: handoverNode{d}}
		procedures := handover.New(late, d.Host, d.files.state, d.env)
		result, err := procedures.Maintenance(t.Context(), api.MaintenanceRequest{On: true})
		testenv.Must(t, err)
		if result.Done || result.Refused != handover.StillNeeded || len(result.Handovers) != 1 {
			t.Errorf("result %+v, want it refused because of edge", result)
		}
		settle(election)
		if !n.holdsVIP() || n.director.maintenance != nil {
			t.Errorf("the node holds its address: %v, in maintenance: %+v", n.holdsVIP(), n.director.maintenance)
		}
	})
}

var otherVIP = netip.MustParsePrefix("192.0.2.101/24")

// activeActive returns lvs1 as master of "edge", and lvs2 of "back".
func activeActive(t *testing.T) (one, two *testNode) {
	_, one, two = newTwoNodes(t)
	for _, n := range []*testNode{one, two} {
		back := n.config.VRRP[0]
		back.Name = "back"
		back.RouterID = 52
		back.Addresses = []netip.Prefix{otherVIP}
		back.Priorities.ByNode = map[string]uint8{"lvs1": 100, "lvs2": 150}
		back.Priority = back.Priorities.ByNode[n.config.Node]
		n.config.VRRP = append(n.config.VRRP, back)
		n.start()
	}
	settle(2 * election)
	if !one.hasAddress(configtest.VIP.Prefix) || !two.hasAddress(otherVIP) {
		t.Fatal("the nodes do not lead one virtual router each")
	}
	return one, two
}

// lateMaster is a master that seems to become one just when it is excluded from the election.
type lateMaster struct {
	handoverNode
	excluded bool
}

func (n *lateMaster) Exclude(ctx context.Context, m *api.Maintenance) error {
	n.excluded = true
	return n.handoverNode.Exclude(ctx, m)
}

func (n *lateMaster) Snapshot(ctx context.Context) (handover.Snapshot, error) {
	s, err := n.handoverNode.Snapshot(ctx)
	if !n.excluded {
		clear(s.Roles)
	}
	return s, err
}

func (n *lateMaster) SpeakerState(ctx context.Context) (speaker.State, error) {
	if !n.excluded {
		return speaker.State{}, nil
	}
	return n.handoverNode.SpeakerState(ctx)
}
