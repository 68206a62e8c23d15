package director

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

func (n *testNode) splitBrain() (*api.SplitBrain, []string) {
	n.t.Helper()
	status, err := n.director.backend.Status(n.t.Context())
	if err != nil {
		n.t.Fatal(err)
	}
	return status.Routers[0].SplitBrain, status.Problems
}

func (n *testNode) splitBrainEvents() []string {
	lines, _ := n.events(0)
	return withPrefix(lines, "split-brain")
}

// startOnOneWire returns lvs1 as master and lvs2 as backup. A test can block their adverts without blocking other
// packets.
func startOnOneWire(t *testing.T, interval time.Duration) (lan *vrrptest.LAN, master, backup *testNode) {
	lan, master, backup = newTwoNodes(t)
	for _, n := range []*testNode{master, backup} {
		n.config.VRRP[0].Interval = interval
		n.start()
	}
	settle(2 * election)
	return lan, master, backup
}

// Only the adverts are blocked, so both nodes are master, and VRRP itself cannot detect it.
func TestSplitBrainIsNoticedByBoth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lan, master, backup := startOnOneWire(t, time.Second)
		defer master.end()
		defer backup.end()
		lan.Partition([]string{"lvs1"}, []string{"lvs2"})
		for backup.stateOf("edge") != vrrp.Master {
			settle(10 * time.Millisecond)
		}
		_, began := backup.role()
		for _, n := range []*testNode{master, backup} {
			second, problems := n.splitBrain()
			for second == nil {
				if time.Since(began) > 3*time.Second {
					t.Fatal("not noticed within three intervals")
				}
				settle(10 * time.Millisecond)
				second, problems = n.splitBrain()
			}
			if second.Evidence != "arp" || second.With != "02:00:00:00:00:99" {
				t.Errorf("split brain %+v, want it by arp", second)
			}
			if !mentions(problems, "split brain: 02:00:00:00:00:99 also answers for") {
				t.Errorf("problems %q", problems)
			}
		}
		settle(30 * time.Second)
		for _, n := range []*testNode{master, backup} {
			if second, _ := n.splitBrain(); second == nil {
				t.Error("it is forgotten while it lasts")
			}
		}

		master.host.Did()
		lan.Heal()
		settle(10 * time.Second)
		for _, n := range []*testNode{master, backup} {
			if second, _ := n.splitBrain(); second != nil {
				t.Errorf("still there after it healed: %+v", second)
			}
			events := n.splitBrainEvents()
			if len(events) != 2 || events[0] != "split-brain edge: began (arp, with 02:00:00:00:00:99)" {
				t.Errorf("events %q, want its begin and its end", events)
			}
		}
		if master.stateOf("edge") != vrrp.Master || backup.stateOf("edge") != vrrp.Backup {
			t.Error("not resolved")
		}
		if !slices.Contains(master.host.Did(), "announce 192.0.2.100") {
			t.Error("the one that stays does not announce its addresses again")
		}
		const over = "split-brain edge: over (this node gave way: higher priority heard, it lasted 3"
		if got := backup.splitBrainEvents()[1]; !strings.HasPrefix(got, over) {
			t.Errorf("the end on lvs2 is %q", got)
		}
	})
}

func TestSplitBrainEndsWithALostCable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lan, master, backup := startOnOneWire(t, time.Second)
		defer master.end()
		defer backup.end()
		lan.Partition([]string{"lvs1"}, []string{"lvs2"})
		settle(30 * time.Second)
		backup.director.watchKernel(netif.Event{Kind: netif.LinkDown, Link: link("eth0")})
		settle(10 * time.Second)
		const want = "split-brain edge: over (this node left the election: link down"
		events := backup.splitBrainEvents()
		if len(events) != 2 || !strings.HasPrefix(events[1], want) {
			t.Errorf("events %q, want the begin and %q", events, want)
		}
	})
}

// During a handover, the previous master keeps the address for a moment.
func TestHandOversAreNoSplitBrain(t *testing.T) {
	for _, interval := range []time.Duration{time.Second, 10 * time.Millisecond} {
		t.Run(interval.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { handOvers(t, interval) })
		})
	}
}

// handOvers hands the role over on request, back again, and to a preferred node that returns.
func handOvers(t *testing.T, interval time.Duration) {
	_, master, backup := startOnOneWire(t, interval)
	defer master.end()
	defer backup.end()
	result, err := master.director.backend.Failover(t.Context(), api.FailoverRequest{})
	if err != nil || !result.Done {
		t.Fatalf("%+v, %v", result, err)
	}
	settle(time.Minute)
	result, err = backup.director.backend.Failover(t.Context(), api.FailoverRequest{})
	if err != nil || !result.Done {
		t.Fatalf("%+v, %v", result, err)
	}
	settle(time.Minute)
	// The preferred node returns and preempts.
	if err := master.stopDirector(); err != nil {
		t.Fatal(err)
	}
	master.killSpeaker()
	<-master.speakerEnded
	settle(election)
	master.restarted = false
	master.start()
	master.sendPool(healthcheck.Up)
	settle(time.Minute)
	if master.stateOf("edge") != vrrp.Master {
		t.Fatal("lvs1 is not master again")
	}
	for _, n := range []*testNode{master, backup} {
		if events := n.splitBrainEvents(); len(events) != 0 {
			t.Errorf("events %q, want none", events)
		}
	}
}

// The first advert of a master with a higher priority makes this node a backup. Only that master's report shows
// whether it has just returned, or was master all the time.
func TestSplitBrainIsDiscoveredAfterItsEnd(t *testing.T) {
	tests := map[string]struct {
		node      string
		masterFor time.Duration // as the other node reports
		want      int
	}{
		"cut off":  {"lvs1", time.Hour, 1},
		"returned": {"lvs1", 200 * time.Millisecond, 0},
		"another pair, with a virtual router of the same name": {"web1", time.Hour, 0},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lan := vrrptest.NewLAN()
				betterNetwork := lan.Host("lvs1", "eth0", netip.MustParseAddr("192.0.2.1"))
				better := newNode(t, configtest.Pair("lvs1"), betterNetwork, applytest.NewHost())
				defer better.end()
				lesserNetwork := lan.Host("lvs2", "eth0", netip.MustParseAddr("192.0.2.2"))
				lesser := newNode(t, configtest.Pair("lvs2"), lesserNetwork, applytest.NewHost())
				defer lesser.end()
				link := &memoryLink{}
				lesser.peers = link
				for _, n := range []*testNode{better, lesser} {
					n.start()
				}
				settle(2 * election)
				lan.Partition([]string{"lvs1"}, []string{"lvs2"})
				settle(10 * time.Second)
				if lesser.stateOf("edge") != vrrp.Master {
					t.Fatal("lvs2 did not take over")
				}
				lan.Heal()
				for lesser.stateOf("edge") != vrrp.Backup {
					settle(10 * time.Millisecond)
				}
				events := better.splitBrainEvents()
				if len(events) == 0 || events[0] != "split-brain edge: began (adverts, with 192.0.2.2)" {
					t.Errorf("events %q of the one that stays, want that it heard the other", events)
				}
				message := peermsg.Message{
					Node:    c.node,
					RunID:   "x",
					Seq:     1,
					Routers: []peermsg.Router{{Name: "edge", State: "master", StateAgeMS: c.masterFor.Milliseconds()}},
				}
				link.hear(t, message)
				message.Seq++
				link.hear(t, message) // the report is repeated each second
				events = lesser.splitBrainEvents()
				if len(events) != c.want {
					t.Fatalf("events %q, want %d", events, c.want)
				}
				const want = "split-brain edge: over (this node gave way when it heard of it, with lvs1, it lasted "
				if c.want > 0 && !strings.HasPrefix(events[0], want) {
					t.Errorf("event %q, want %q...", events[0], want)
				}
			})
		})
	}
}

// Without an address to probe, the loop must not retry all the time.
func TestMasterWithoutAddressesIsIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			n.config = configtest.Pair("lvs1")
			n.config.VRRP[0].Addresses = nil
			n.config.Services = nil
		})
		defer n.end()
		settle(time.Minute)
		if state, _ := n.role(); state != vrrp.Master {
			t.Errorf("the role is %v, want master", state)
		}
	})
}
