package vrrp_test

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// startPair starts two nodes with priorities 200 and 100. Node a has just become master.
func (w *world) startPair() (a, b *node) {
	a = w.startNode("a", alpha)
	b = w.startNode("b", beta)
	a.setRouters(config(200))
	b.setRouters(config(100))
	time.Sleep(masterDown200)
	w.discardEvents()
	return a, b
}

func TestPartitionAndHeal(t *testing.T) {
	inBubble(t, func(w *world) {
		a, _ := w.startPair()
		w.lan.Partition([]string{"a"}, []string{"b"})
		time.Sleep(3700 * time.Millisecond)
		w.want("4.21875s a sends 200", "5.21875s a sends 200", "6.21875s a sends 200",
			"6.828125s b sends 100", "6.828125s b: backup to master: master silent")
		w.lan.Heal()
		time.Sleep(time.Second)
		w.want("7.21875s a sends 200", "7.21875s b sends 100", "7.21875s b: master to backup: higher priority heard",
			"7.21875s a: master to master: second master heard, staying master", "7.22875s a sends 200")
		if got := a.status().State; got != vrrp.Master {
			w.Errorf("a is %v, want master", got)
		}
	})
}

// The master that stays hears the other one first.
func TestHealNoticedByRemainingMaster(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		w.lan.Partition([]string{"a"}, []string{"b"})
		a.setRouters(config(200))
		b.setRouters(config(100))
		time.Sleep(4300 * time.Millisecond)
		w.discardEvents()
		w.lan.Heal()
		time.Sleep(400 * time.Millisecond)
		w.want("4.609375s b sends 100", "4.609375s a sends 200",
			"4.609375s a: master to master: second master heard, staying master", "4.609375s b sends 100",
			"4.609375s b: master to backup: higher priority heard", "4.619375s a sends 200")
	})
}

func TestLossBelowThePatienceChangesNothing(t *testing.T) {
	inBubble(t, func(w *world) {
		w.startPair()
		n := 0
		w.lan.SetLoss(func(_, _ string) bool {
			n++
			return n%3 != 0 // two of three
		})
		time.Sleep(30 * time.Second)
		for _, line := range w.takeEvents() {
			if !strings.Contains(line, "a sends 200") {
				w.Errorf("unexpected %q", line)
			}
		}
	})
}

// After a delay, a process finds its timer expired and the adverts of a running master
// unread. It must read them first.
func TestWaitingAdvertsAreReadBeforeTimers(t *testing.T) {
	inBubble(t, func(w *world) {
		_, b := w.startPair()
		b.host.Starve(true)
		time.Sleep(4500 * time.Millisecond)
		w.want("4.21875s a sends 200", "5.21875s a sends 200", "6.21875s a sends 200", "7.21875s a sends 200")
		if got := b.status().Received; got == 0 {
			w.Error("b has read nothing")
		}
	})
}

func TestDelayAndDuplicationChangeNothing(t *testing.T) {
	inBubble(t, func(w *world) {
		_, b := w.startPair()
		w.lan.SetDelay(150 * time.Millisecond)
		w.lan.SetCopies(3)
		time.Sleep(10 * time.Second)
		for _, line := range w.takeEvents() {
			if !strings.Contains(line, "a sends 200") {
				w.Errorf("unexpected %q", line)
			}
		}
		got := b.status()
		if got.Received < 27 || got.Heard == nil || got.Heard.Priority != 200 {
			w.Errorf("b received %d, heard %+v", got.Received, got.Heard)
		}
	})
}

// A router ignores its own packets if the network loops them back.
func TestLoopedBackAdvertsHaveNoEffect(t *testing.T) {
	inBubble(t, func(w *world) {
		w.lan.SetLoopback(true)
		a := w.startNode("a", alpha)
		a.setRouters(config(255))
		time.Sleep(2 * time.Second)
		w.want("0s a sends 255", "0s a: init to master: address owner", "1s a sends 255", "2s a sends 255")
		got := a.status()
		if got.Dropped["own packet"] != 3 || got.Received != 0 || got.Heard != nil {
			w.Errorf("dropped %v, received %d, heard %+v; want 3 own packets", got.Dropped, got.Received, got.Heard)
		}
	})
}

// RFC 9568, 7.1: "If any one of the above checks fails, the receiver MUST discard the packet".
// Every dropped packet is counted under its reason, and moves no timer.
func TestDroppedPacketsAreCountedAndHaveNoEffect(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(200))
		w.want("0s a: init to backup: start")
		stranger := netip.MustParseAddr("198.51.100.9")
		ours := vrrp.Packet{
			VRID:      51,
			Priority:  250,
			Interval:  time.Second,
			Addresses: []netip.Addr{vip},
		}
		good, err := ours.Append(nil, stranger, vrrp.Group)
		if err != nil {
			w.Fatal(err)
		}
		foreign := vrrp.Packet{
			VRID:      52,
			Priority:  250,
			Interval:  time.Second,
			Addresses: []netip.Addr{vip},
		}
		otherVRID, _ := foreign.Append(nil, stranger, vrrp.Group)
		v2 := append([]byte{0x21}, good[1:]...)
		inject := func(source netip.Addr, ttl uint8, payload []byte) {
			w.lan.Inject(vrrp.Datagram{Source: source, Destination: vrrp.Group, TTL: ttl, Payload: payload})
		}
		for range 32 { // every 100 ms, until just before the takeover
			inject(stranger, 254, good)
			inject(stranger, 255, v2)
			inject(stranger, 255, good[:11])
			inject(beta, 255, good) // checksum of another source
			inject(stranger, 255, otherVRID)
			inject(stranger, 255, good[:1])
			time.Sleep(100 * time.Millisecond)
		}
		const elapsed = 3200 * time.Millisecond
		time.Sleep(masterDown200 - elapsed)
		w.want("3.21875s a sends 200", "3.21875s a: backup to master: master silent")
		got := a.status()
		want := map[string]uint64{"TTL not 255": 32, "version": 32, "length": 32, "checksum": 32}
		if d := cmp.Diff(want, got.Dropped); d != "" || got.Received != 0 {
			w.Errorf("received %d, dropped (-want +got):\n%s", got.Received, d)
		}
		a.crash()
		reasons := slices.Collect(maps.Keys(want))
		reasons = append(reasons, "unknown VRID")
		for _, reason := range reasons {
			if n := strings.Count(a.log.String(), reason); n > 1 {
				w.Errorf("%d log lines about %q, want at most one a minute", n, reason)
			}
		}
	})
}

// 20,000 random and mutated packets change neither the state nor the process.
func TestGarbageHasNoEffect(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(200))
		w.discardEvents()
		stranger := netip.MustParseAddr("198.51.100.9")
		advert := vrrp.Packet{
			VRID:      51,
			Priority:  250,
			Interval:  time.Second,
			Addresses: []netip.Addr{vip},
		}
		good, err := advert.Append(nil, stranger, vrrp.Group)
		if err != nil {
			w.Fatal(err)
		}
		random := rand.New(rand.NewPCG(1, 2))
		for i := range 20000 {
			b := slices.Clone(good)
			if i%2 == 0 {
				b = make([]byte, random.IntN(60))
				for j := range b {
					b[j] = byte(random.Uint32())
				}
			} else {
				damaged := random.IntN(len(b))
				flippedBits := 1 + random.IntN(255) // never zero
				b[damaged] ^= byte(flippedBits)
				shorten := random.IntN(2) == 1
				cut := random.IntN(len(b))
				if shorten {
					b = b[:len(b)-cut]
				}
			}
			w.lan.Inject(vrrp.Datagram{Source: stranger, Destination: vrrp.Group, TTL: 255, Payload: b})
			if i%100 == 0 {
				time.Sleep(10 * time.Millisecond)
			}
		}
		const elapsed = 2 * time.Second
		time.Sleep(masterDown200 - elapsed - time.Nanosecond)
		w.wantNoEvents()
		time.Sleep(time.Nanosecond)
		w.want("3.21875s a sends 200", "3.21875s a: backup to master: master silent")
		got := a.status()
		manyDropped := got.Dropped["checksum"] >= 1000 && got.Dropped["length"] >= 1000
		if got.Received != 0 || !manyDropped {
			w.Errorf("received %d, dropped %v", got.Received, got.Dropped)
		}
	})
}

// injectAdvert delivers an advert of priority 250 from another router, and waits until it is handled.
func (w *world) injectAdvert(from netip.Addr, ttl uint8, interval time.Duration, addresses ...netip.Addr) {
	w.Helper()
	p := vrrp.Packet{VRID: 51, Priority: 250, Interval: interval, Addresses: addresses}
	m, err := p.Append(nil, from, vrrp.Group)
	if err != nil {
		w.Fatal(err)
	}
	w.lan.Inject(vrrp.Datagram{Source: from, Destination: vrrp.Group, TTL: ttl, Payload: m})
	synctest.Sleep(2 * time.Millisecond) // packets that arrive closer together are read together
}

// RFC 9568, 7.1: other addresses or another interval are logged, not dropped.
func TestDifferentConfigurationIsShownAndFollowed(t *testing.T) {
	inBubble(t, func(w *world) {
		_, b := w.startPair()
		stranger := netip.MustParseAddr("198.51.100.9")
		advertise := func(interval time.Duration, addresses ...netip.Addr) {
			w.injectAdvert(stranger, 255, interval, addresses...)
		}
		advertise(time.Second, vip, beta)
		b.wantProblem("198.51.100.9 advertises different addresses")
		advertise(2*time.Second, vip)
		b.wantProblem("198.51.100.9 advertises a different interval: 2s")
		advertise(time.Second, vip)
		b.wantProblem("")
		if got := b.status(); got.Master != stranger || got.State != vrrp.Backup {
			w.Errorf("master = %v in state %v, want %v", got.Master, got.State, stranger)
		}
	})
}

// Such differences are normal while the nodes are reloaded one after the other.
func TestDifferentConfigurationIsLoggedOnceAndIsNoWarning(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(100))
		synctest.Wait()
		w.injectAdvert(beta, 255, 2*time.Second, vip)
		w.injectAdvert(beta, 255, 40*time.Second, vip) // too soon for another line
		time.Sleep(time.Minute)
		w.injectAdvert(beta, 255, 40*time.Second, vip) // no news
		a.wantLogged(`level=INFO msg="configuration mismatch`, 1)
	})
}

// RFC 9568, 7.1, allows to drop adverts with different addresses.
func TestStrangerWithTheSameVRIDIsIgnored(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.startPair()
		stranger := netip.MustParseAddr("198.51.100.9")
		theirs := netip.MustParseAddr("198.51.100.200")
		w.discardEvents()
		for range 10 {
			w.injectAdvert(stranger, 255, time.Second, theirs)
			time.Sleep(time.Second)
		}
		got := a.status()
		if got.State != vrrp.Master || got.Dropped["other addresses"] != 10 {
			w.Errorf("state %v, dropped %v, want master and 10 for their addresses", got.State, got.Dropped)
		}
		b.wantProblem("router_id 51 is also used by 198.51.100.9 for 198.51.100.200: " +
			"ignored (remedy: a router_id that is free in this network)")
	})
}

// While the addresses are replaced on one node after the other there is one master.
func TestPreviousAddressesCountUntilTheOtherNodeHasTheNewOnes(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.startPair()
		next := config(100)
		next.Addresses = []netip.Addr{netip.MustParseAddr("198.51.100.200")}
		b.setRouters(next)
		time.Sleep(10 * time.Second)
		if got := b.status(); got.State != vrrp.Backup || got.Master != alpha {
			w.Errorf("state %v, master %v before the change of the master, want backup of %v",
				got.State, got.Master, alpha)
		}
		next.Priority = a.status().Priority
		a.setRouters(next)
		time.Sleep(10 * time.Second)
		if got := b.status(); got.State != vrrp.Backup || got.Master != alpha {
			w.Errorf("state %v, master %v after the change of the master, want backup of %v",
				got.State, got.Master, alpha)
		}
		b.wantProblem("")
		w.injectAdvert(netip.MustParseAddr("198.51.100.9"), 255, time.Second, vip)
		b.wantProblem("router_id 51 is also used by 198.51.100.9 for " + vip.String() +
			": ignored (remedy: a router_id that is free in this network)")
	})
}

func TestMasterWithNewAddressesYieldsToANodeWithThePreviousOnes(t *testing.T) {
	inBubble(t, func(w *world) {
		a, _ := w.startPair()
		next := config(200)
		next.Addresses = []netip.Addr{vip.Next()}
		a.setRouters(next)
		synctest.Wait()
		w.injectAdvert(beta, 255, time.Second, vip)
		w.wantRoles(vrrp.Backup, a)
	})
}

// The master changes first. The other addresses of a router that was never master are still those of a stranger.
func TestBackupFollowsItsMasterToNewAddresses(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.startPair()
		next := config(a.status().Priority)
		next.Addresses = []netip.Addr{netip.MustParseAddr("198.51.100.200")}
		a.setRouters(next)
		time.Sleep(10 * time.Second)
		stranger := netip.MustParseAddr("198.51.100.9")
		theirs := netip.MustParseAddr("198.51.100.201")
		w.injectAdvert(stranger, 255, time.Second, theirs)
		got := b.status()
		followsA := got.State == vrrp.Backup && got.Master == alpha
		if !followsA || got.Dropped["other addresses"] != 1 {
			w.Errorf("state %v, master %v, dropped %v, want backup of %v, and one advert of the stranger",
				got.State, got.Master, got.Dropped, alpha)
		}
	})
}

func TestDroppedAdvertsAreAProblem(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(255))
		synctest.Wait()
		w.injectAdvert(beta, 254, time.Second, vip)
		a.wantProblem("the adverts of 198.51.100.2 are dropped: TTL not 255 " +
			"(remedy: the same peers on all nodes, or none)")
		time.Sleep(5 * time.Second)
		a.wantProblem("")
	})
}

func TestBackupShowsAnIncompatibleRouterUntilItIsAccepted(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(100))
		synctest.Wait()
		for _, ttl := range []uint8{255, 254, 255} {
			w.injectAdvert(beta, ttl, time.Second, vip)
			got := a.status()
			if shown := got.Incompatible != nil; shown != (ttl != 255) || got.Rejected != "" {
				w.Errorf("after TTL %d: incompatible %+v, rejected as master %q", ttl, got.Incompatible, got.Rejected)
			}
		}
	})
}

func TestMismatchEndsWithTheIntervalOfTheOtherRouter(t *testing.T) {
	inBubble(t, func(w *world) {
		cfg := config(100)
		a := w.startNode("a", alpha)
		a.setRouters(cfg)
		synctest.Wait()
		cfg.Interval = 2 * time.Second
		w.injectAdvert(beta, 255, cfg.Interval, vip)
		a.setRouters(cfg)
		a.wantProblem("")
	})
}

func TestMismatchOfSilentRouterIsNoProblem(t *testing.T) {
	inBubble(t, func(w *world) {
		b := w.startNode("b", beta)
		b.setRouters(config(100))
		synctest.Wait()
		w.injectAdvert(netip.MustParseAddr("198.51.100.9"), 255, time.Second, vip, beta)
		time.Sleep(3 * time.Second)
		b.wantProblem("198.51.100.9 advertises different addresses")
		time.Sleep(2 * time.Second)
		b.wantProblem("")
	})
}

func TestStatusShowsTheMasterAndItsAge(t *testing.T) {
	inBubble(t, func(w *world) {
		_, b := w.startPair()
		time.Sleep(300 * time.Millisecond)
		got := b.status()
		want := vrrp.Heard{
			From:     alpha,
			Priority: 200,
			Interval: time.Second,
			Age:      300 * time.Millisecond,
			Checksum: vrrp.ChecksumRFC5798,
		}
		if got.Heard == nil || *got.Heard != want {
			w.Errorf("heard %+v, want %+v", got.Heard, want)
		}
		if got.Master != alpha || got.Source != beta {
			w.Errorf("master %v, source %v, want %v and %v", got.Master, got.Source, alpha, beta)
		}
		if got.Reason != vrrp.ReasonStart || !got.Since.Equal(w.start) {
			w.Errorf("reason %q since %v, want the start at %v", got.Reason, got.Since, w.start)
		}
	})
}

// stuck is a log that blocks on its first line until it is released.
type stuck struct {
	slog.Handler
	release chan struct{}
}

func (h stuck) Handle(context.Context, slog.Record) error {
	<-h.release
	return nil
}

func TestStuckLogDelaysNothing(t *testing.T) {
	inBubble(t, func(w *world) {
		h := stuck{Handler: slog.NewTextHandler(io.Discard, nil), release: make(chan struct{})}
		sent := 0
		w.lan.Tap(func(vrrptest.Frame) { sent++ })
		host := w.lan.Host("a", "eth0", alpha)
		s := vrrp.NewSpeaker(host, ignoreTransition, slog.New(h))
		ctx, cancel := context.WithCancel(w.Context())
		done := make(chan error)
		go func() { done <- s.Run(ctx) }()
		s.Set([]vrrp.RouterConfig{config(255)}, nil)
		synctest.Wait()
		for range 1000 { // each round logs several lines
			s.Link("eth0", false)
			s.Link("eth0", true)
		}
		synctest.Sleep(10 * time.Second)
		const (
			atStart    = 1
			afterFlaps = 1000
			regular    = 10
		)
		if sent != atStart+afterFlaps+regular {
			w.Errorf("%d adverts, want 1011", sent)
		}
		cancel()
		close(h.release)
		<-done
	})
}

// In steady state, sending and receiving produce no garbage. The keepers check their
// interface once a second, and produce a little. An allocation for each of the hundred
// adverts would exceed that.
func TestSteadyStateDoesNotAllocate(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		w.lan.Tap(nil)
		for n, priority := range map[*node]uint8{a: 200, b: 100} {
			cfg := config(priority)
			cfg.Interval = 10 * time.Millisecond
			n.setRouters(cfg)
		}
		time.Sleep(time.Minute)
		before := b.status().Received
		objects := testing.AllocsPerRun(100, func() { time.Sleep(time.Second) })
		received := b.status().Received - before
		if received < 100*100 {
			t.Fatalf("received %d adverts in 101 s, want 100 a second", received)
		}
		if objects > 50 {
			t.Errorf("%v objects in a second of 100 adverts, want only those of the keepers", objects)
		}
		t.Logf("%v objects a second", objects)
	})
}
