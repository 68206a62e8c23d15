package vrrpsock_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// director is a Speaker on a host's real socket. It adds and removes the virtual address
// like the daemon, to test the choice of the source.
type director struct {
	*vrrp.Speaker
	*host
	stop func()

	mu          sync.Mutex
	transitions []vrrp.Transition
	awaited     int // how many transitions await has consumed
}

func (h *host) startDirector(cfg vrrp.RouterConfig) *director {
	h.Helper()
	d := &director{host: h}
	holds := make(chan bool, 100)
	record := func(t vrrp.Transition) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.transitions = append(d.transitions, t)
		holds <- t.To.Holds()
	}
	d.Speaker = vrrp.NewSpeaker(h, record, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := d.Run(ctx); err != nil {
			h.Error(err)
		}
		close(holds)
	})
	running.Go(func() {
		for hold := range holds {
			h.withEth0(func(eth0 netlink.Link) {
				// Ignore errors of adding an address twice, or of deleting a missing one.
				for _, a := range cfg.Addresses {
					if hold {
						_ = netlink.AddrAdd(eth0, h.address(a))
					} else {
						_ = netlink.AddrDel(eth0, h.address(a))
					}
				}
			})
		}
	})
	d.stop = func() {
		cancel()
		running.Wait()
	}
	h.Cleanup(func() {
		d.stop()
		for _, t := range d.transitions {
			if h.Failed() {
				h.Logf("%s: %v %v to %v, %s", h.port, t.At.Format("05.000"), t.From, t.To, t.Reason)
			}
		}
	})
	d.Set([]vrrp.RouterConfig{cfg}, nil)
	return d
}

func (d *director) status() vrrp.RouterStatus {
	d.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
	defer cancel()
	all, err := d.Status(ctx)
	if err != nil || len(all) != 1 {
		d.Fatalf("Status = %+v, %v", all, err)
	}
	return all[0]
}

// await waits for the next transition with one of these reasons, and returns it.
func (d *director) await(to vrrp.State, reasons ...vrrp.Reason) vrrp.Transition {
	d.Helper()
	matches := func(t vrrp.Transition) bool {
		return t.To == to && slices.Contains(reasons, t.Reason)
	}
	what := fmt.Sprintf("%v: %q", to, reasons)
	testenv.Await(d.TB, what, func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return slices.ContainsFunc(d.transitions[d.awaited:], matches)
	})

	d.mu.Lock()
	defer d.mu.Unlock()
	unseen := d.transitions[d.awaited:]
	i := slices.IndexFunc(unseen, matches)
	d.awaited += i + 1
	return unseen[i]
}

func (d *director) shutdown() {
	d.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
	defer cancel()
	if err := d.Shutdown(ctx); err != nil {
		d.Errorf("Shutdown = %v", err)
	}
}

const fast = 100 * time.Millisecond

// yieldReasons are the possible reasons when a master gives way to a higher priority. A delayed master
// gives way before it hears the other one.
var yieldReasons = []vrrp.Reason{vrrp.ReasonHigherPriority, vrrp.ReasonStalled}

// preemptReasons are the possible reasons when a router with the higher priority becomes master. A delayed
// router may miss the adverts of the master.
var preemptReasons = []vrrp.Reason{vrrp.ReasonPreempted, vrrp.ReasonMasterDown}

// elect makes a the master before b starts, because on a busy machine either could win. It
// returns when b listens to a.
func elect(a, b *host, first, second vrrp.RouterConfig) (master, backup *director) {
	a.Helper()
	master = a.startDirector(first)
	master.await(vrrp.Master, vrrp.ReasonMasterDown)
	backup = b.startDirector(second)
	testenv.Await(b.TB, "the backup to hear the master", func() bool {
		got := backup.status()
		return got.State == vrrp.Backup && got.Received > 5
	})
	return master, backup
}

// wantNoTrouble asserts that a router has dropped no packet, and reports no problem.
func wantNoTrouble(t *testing.T, got vrrp.RouterStatus) {
	t.Helper()
	if len(got.Dropped) != 0 || got.Problem != "" {
		t.Errorf("dropped %v, problem %q, want neither", got.Dropped, got.Problem)
	}
}

func TestElectionOnRealSockets(t *testing.T) {
	s := newSegment(t)
	hostA := s.addHost("a", alpha)
	hostB := s.addHost("b", beta)
	a, b := elect(hostA, hostB, config(200, fast), config(100, fast))
	got := b.status()
	followsA := got.State == vrrp.Backup && got.Master == alpha
	if !followsA || got.Heard.Priority != 200 {
		t.Errorf("status of b = %+v", got)
	}
	wantNoTrouble(t, got)

	// A planned handover.
	a.shutdown()
	b.await(vrrp.Master, vrrp.ReasonMasterResigned)
	a.await(vrrp.Init, vrrp.ReasonSuccessor)
	a.stop()

	// a comes back and preempts.
	a = a.host.startDirector(config(200, fast))
	a.await(vrrp.Master, preemptReasons...)
	b.await(vrrp.Backup, yieldReasons...)

	// a crashes; b waits for 3 intervals and its skew.
	testenv.Await(t, "b to hear a", func() bool {
		return b.status().State == vrrp.Backup && b.status().Master == alpha
	})
	a.stop()
	took := b.await(vrrp.Master, vrrp.ReasonMasterDown)
	now := time.Now()
	got = b.status()
	lastHeard := now.Add(-got.Heard.Age)
	silent := took.At.Sub(lastHeard)
	down := vrrp.MasterDownInterval(100, fast)
	if silent < down || silent > 10*down {
		t.Errorf("takeover after %v of silence, want %v or little more", silent, down)
	}
	if got.Source != beta {
		t.Errorf("source with the virtual address held = %v, want %v", got.Source, beta)
	}
}

// Each node has an address before the one that the list of peers has.
func TestUnicastElectionBetweenListedAddresses(t *testing.T) {
	tests := []struct{ otherA, otherB, listedA, listedB string }{
		{"192.0.2.1", "192.0.2.2", "10.9.0.1", "10.9.0.2"},
		{"2001:db8::1", "2001:db8::2", "fd00:9::1", "fd00:9::2"},
	}
	for _, test := range tests {
		t.Run(test.listedA, func(t *testing.T) {
			listedA := netip.MustParseAddr(test.listedA)
			listedB := netip.MustParseAddr(test.listedB)
			first := config(200, fast)
			second := config(100, fast)
			if listedA.Is6() {
				first.Addresses = []netip.Addr{vip6}
				second.Addresses = []netip.Addr{vip6}
			}
			first.Peers = []netip.Addr{listedA, listedB}
			second.Peers = first.Peers
			s := newSegment(t)
			hostA := s.addHost("a", netip.MustParseAddr(test.otherA), listedA)
			hostB := s.addHost("b", netip.MustParseAddr(test.otherB), listedB)
			a, b := elect(hostA, hostB, first, second)
			got := b.status()
			followsA := got.State == vrrp.Backup && got.Master == listedA
			if !followsA || got.Source != listedB {
				t.Errorf("status of b = %+v", got)
			}
			wantNoTrouble(t, got)
			a.shutdown()
			b.await(vrrp.Master, vrrp.ReasonMasterResigned)
		})
	}
}

func TestCableOnRealSockets(t *testing.T) {
	s := newSegment(t)
	hostA := s.addHost("a", alpha)
	hostB := s.addHost("b", beta)
	a, b := elect(hostA, hostB, config(200, fast), config(100, fast))
	a.setCable(false)
	b.await(vrrp.Master, vrrp.ReasonMasterDown)
	a.await(vrrp.Init, vrrp.ReasonLinkDown)
	if got := a.status().Problem; got == "" {
		t.Error("no problem is shown for an interface without carrier")
	}
	a.setCable(true)
	a.await(vrrp.Backup, vrrp.ReasonLinkUp)
	// On a busy machine the bridge's port may open only after a has waited long enough.
	a.await(vrrp.Master, preemptReasons...)
	b.await(vrrp.Backup, yieldReasons...)
}
