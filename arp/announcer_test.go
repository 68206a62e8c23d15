package arp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// fakeLAN opens ports that record the announcements.
type fakeLAN struct {
	begin  time.Time
	mu     sync.Mutex // guards all below
	frames []string   // "0s eth0 request 192.0.2.1"
	broken map[string]error
	stale  bool // ports report that they are outdated
	opened int
	closed int
}

type fakePort struct {
	lan    *fakeLAN
	ifname string
}

func (l *fakeLAN) open(ifname string) (Port, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.broken[ifname]; err != nil {
		return nil, err
	}
	l.opened++
	l.stale = false
	return fakePort{l, ifname}, nil
}

func (p fakePort) Announce(form Form, addr netip.Addr) error {
	p.lan.mu.Lock()
	defer p.lan.mu.Unlock()
	if err := p.lan.broken[p.ifname]; err != nil {
		return err
	}
	frame := fmt.Sprintf("%v %s %v %v", time.Since(p.lan.begin), p.ifname, form, addr)
	p.lan.frames = append(p.lan.frames, frame)
	return nil
}

func (p fakePort) Current() bool {
	p.lan.mu.Lock()
	defer p.lan.mu.Unlock()
	return !p.lan.stale
}

func (p fakePort) Close() error {
	p.lan.mu.Lock()
	defer p.lan.mu.Unlock()
	p.lan.closed++
	return nil
}

// setError makes the interface fail with err; nil repairs it.
func (l *fakeLAN) setError(ifname string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.broken, ifname)
	if err != nil {
		l.broken[ifname] = err
	}
}

// startOnFakeLAN starts an announcer in a synctest bubble. stop ends it and checks that it closed all ports.
func startOnFakeLAN(t *testing.T, log *bytes.Buffer) (a *Announcer, lan *fakeLAN, stop func()) {
	lan = &fakeLAN{begin: time.Now(), broken: map[string]error{}}
	logger := slog.New(slog.NewTextHandler(log, nil))
	a = NewAnnouncer(lan.open, logger)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	return a, lan, func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("Run: %v", err)
		}
		if lan.opened != lan.closed {
			t.Errorf("%d ports opened, %d closed", lan.opened, lan.closed)
		}
	}
}

func on(ifname, addr string) Target { return Target{ifname, netip.MustParseAddr(addr)} }

func TestAnnouncerSendsBothFormsAtOnceAndOnSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, lan, stop := startOnFakeLAN(t, &bytes.Buffer{})
		defer stop()
		synctest.Sleep(time.Second)
		a.Set(map[Target]Schedule{on("eth0", "192.0.2.1"): {Burst: 2, Spacing: 100 * ms}})
		synctest.Sleep(time.Second)
		want := []string{
			"1s eth0 request 192.0.2.1", "1s eth0 reply 192.0.2.1",
			"1.1s eth0 request 192.0.2.1", "1.1s eth0 reply 192.0.2.1",
		}
		if diff := cmp.Diff(want, lan.frames); diff != "" {
			t.Errorf("frames (-want +got):\n%s", diff)
		}
		a.Repeat()
		synctest.Sleep(50 * ms)
		a.Set(nil)
		synctest.Sleep(time.Second)
		want = append(want, "2s eth0 request 192.0.2.1", "2s eth0 reply 192.0.2.1")
		if diff := cmp.Diff(want, lan.frames); diff != "" {
			t.Errorf("frames after the address was removed during a repetition (-want +got):\n%s", diff)
		}
	})
}

// An IPv6 address has the same schedule, with one frame in each round.
func TestAnnouncerAdvertisesIPv6Addresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, lan, stop := startOnFakeLAN(t, &bytes.Buffer{})
		defer stop()
		a.Set(map[Target]Schedule{
			on("eth0", "2001:db8::1"): {Burst: 2, Spacing: 100 * ms, Again: time.Second, Refresh: time.Minute},
		})
		synctest.Sleep(63 * time.Second)
		want := []string{
			"0s eth0 advertisement 2001:db8::1", "100ms eth0 advertisement 2001:db8::1",
			"1s eth0 advertisement 2001:db8::1", "1.1s eth0 advertisement 2001:db8::1",
			"1m1.1s eth0 advertisement 2001:db8::1",
		}
		if diff := cmp.Diff(want, lan.frames); diff != "" {
			t.Errorf("frames (-want +got):\n%s", diff)
		}
		status, err := a.Status(t.Context())
		if err != nil || len(status) != 1 || status[0].Frames != 5 {
			t.Errorf("status %+v, %v, want 5 frames", status, err)
		}
	})
}

func TestSetBeforeRunIsKeptAndNeverBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lan := &fakeLAN{begin: time.Now()}
		a := NewAnnouncer(lan.open, slog.New(slog.DiscardHandler))
		for i := range 100 { // without a reader
			address := fmt.Sprintf("192.0.2.%d", i)
			a.Set(map[Target]Schedule{on("eth0", address): {Burst: 1}})
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = a.Run(ctx) }()
		synctest.Sleep(time.Second)
		want := []string{"0s eth0 request 192.0.2.99", "0s eth0 reply 192.0.2.99"}
		if diff := cmp.Diff(want, lan.frames); diff != "" {
			t.Errorf("frames: the last set counts (-want +got):\n%s", diff)
		}
	})
}

func TestBrokenInterfaceDoesNotAffectOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		a, lan, stop := startOnFakeLAN(t, &log)
		defer stop()
		lan.setError("eth1", errors.New("no such network interface"))
		a.Set(map[Target]Schedule{
			on("eth0", "192.0.2.1"):    {Burst: 1},
			on("eth1", "198.51.100.1"): {Burst: 2, Spacing: 100 * ms},
		})
		synctest.Sleep(10 * time.Second)
		want := []string{"0s eth0 request 192.0.2.1", "0s eth0 reply 192.0.2.1"}
		if !slices.Equal(lan.frames, want) {
			t.Errorf("frames %q, want %q", lan.frames, want)
		}
		status, err := a.Status(t.Context())
		if err != nil || len(status) != 2 {
			t.Fatalf("status %+v, %v, want two targets", status, err)
		}
		eth0, eth1 := status[0], status[1]
		if eth0.Problem != "" {
			t.Errorf("eth0 has the problem %q", eth0.Problem)
		}
		if eth1.Problem != "no such network interface" || eth1.Next.IsZero() {
			t.Errorf("status %+v, want the problem of eth1 and a next try", eth1)
		}
		if eth1.Frames != 0 || !eth1.Last.IsZero() {
			t.Errorf("status %+v, want nothing sent on eth1", eth1)
		}
		lan.mu.Lock()
		lan.frames = nil
		lan.mu.Unlock()
		lan.setError("eth1", nil)
		synctest.Sleep(time.Second)
		if len(lan.frames) != 4 {
			t.Errorf("frames %q after the interface came, want both rounds of its burst", lan.frames)
		}
		if n := strings.Count(log.String(), "cannot announce"); n != 1 {
			t.Errorf("%d warnings for one lasting problem, want 1:\n%s", n, &log)
		}
		if !strings.Contains(log.String(), "announcing addresses again") {
			t.Errorf("the log does not mention the recovery:\n%s", &log)
		}
	})
}

func TestSetRetriesFailedInterface(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, lan, stop := startOnFakeLAN(t, &bytes.Buffer{})
		defer stop()
		lan.setError("eth0", errors.New("down"))
		first := map[Target]Schedule{on("eth0", "192.0.2.1"): {Burst: 1}}
		a.Set(first)
		synctest.Sleep(100 * ms)
		lan.setError("eth0", nil)
		a.Set(first)
		synctest.Sleep(0)
		want := []string{"100ms eth0 request 192.0.2.1", "100ms eth0 reply 192.0.2.1"}
		if !slices.Equal(lan.frames, want) {
			t.Errorf("frames %q, want %q", lan.frames, want)
		}
	})
}

func TestAPortIsReopenedWhenItsInterfaceWasReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, lan, stop := startOnFakeLAN(t, &bytes.Buffer{})
		defer stop()
		a.Set(map[Target]Schedule{on("eth0", "192.0.2.1"): {Burst: 1, Refresh: 10 * time.Second}})
		synctest.Sleep(time.Second)
		lan.mu.Lock()
		lan.stale = true
		lan.mu.Unlock()
		synctest.Sleep(10 * time.Second)
		if lan.opened != 2 || lan.closed != 1 {
			t.Errorf("opened %d, closed %d; want 2 and 1", lan.opened, lan.closed)
		}
		if len(lan.frames) != 6 {
			t.Errorf("frames %q, want 6: the second round is sent again on the new port", lan.frames)
		}
		a.Set(nil)
		synctest.Sleep(0)
		if lan.closed != 2 {
			t.Errorf("closed %d ports when no target is left, want 2", lan.closed)
		}
	})
}

func TestAFailureInTheMiddleOfARoundRepeatsTheRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, lan, stop := startOnFakeLAN(t, &bytes.Buffer{})
		defer stop()
		a.Set(map[Target]Schedule{on("eth0", "192.0.2.1"): {Burst: 2, Spacing: 100 * ms}})
		synctest.Sleep(50 * ms)
		lan.setError("eth0", errors.New("network is down"))
		synctest.Sleep(100 * ms)
		lan.setError("eth0", nil)
		synctest.Sleep(time.Second)
		status, err := a.Status(t.Context())
		if err != nil {
			t.Errorf("status: %v", err)
		}
		want := []TargetStatus{{Target: on("eth0", "192.0.2.1"), Frames: 4, Last: lan.begin.Add(600 * ms)}}
		sameAddress := cmp.Comparer(func(a, b netip.Addr) bool { return a == b })
		if diff := cmp.Diff(want, status, sameAddress); diff != "" {
			t.Errorf("status (-want +got):\n%s", diff)
		}
	})
}

func TestStatusEndsWithItsContext(t *testing.T) {
	a := NewAnnouncer(nil, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := a.Status(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v, want that of the context", err)
	}
}

func TestExpectedInterfaceIsOpenedBeforeItHasATarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, lan, stop := startOnFakeLAN(t, &bytes.Buffer{})
		defer stop()
		lan.setError("eth1", errors.New("not there yet"))
		a.Expect("eth0")
		a.Expect("eth1")
		synctest.Sleep(0)
		a.Set(nil)
		synctest.Sleep(time.Minute)
		if lan.opened != 1 || lan.closed != 0 {
			t.Errorf("opened %d, closed %d; want eth0 open", lan.opened, lan.closed)
		}
		lan.setError("eth1", nil)
		a.Set(map[Target]Schedule{on("eth0", "192.0.2.1"): {Burst: 1}, on("eth1", "192.0.2.2"): {Burst: 1}})
		synctest.Sleep(0)
		if lan.opened != 2 || len(lan.frames) != 4 {
			t.Errorf("opened %d, frames %q; want 2, and both announced at once", lan.opened, lan.frames)
		}
	})
}

// Clients must learn a new MAC address at once, and must not be sent the old one again.
func TestRenewAnnouncesAfterChangeOfMACAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, lan, stop := startOnFakeLAN(t, &bytes.Buffer{})
		defer stop()
		a.Set(map[Target]Schedule{
			on("eth0", "192.0.2.1"): {Burst: 1, Refresh: time.Minute, MovingMAC: true},
			on("eth1", "192.0.2.2"): {Burst: 1, Refresh: time.Minute, MovingMAC: true},
		})
		synctest.Sleep(10 * time.Second)
		lan.frames = nil
		a.Renew("eth0", nil) // its MAC address is the same
		synctest.Sleep(time.Second)
		lan.mu.Lock()
		lan.stale = true
		lan.mu.Unlock()
		a.Renew("eth0", nil)
		synctest.Sleep(time.Second)
		if diff := cmp.Diff([]string{"11s eth0 reply 192.0.2.1"}, lan.frames); diff != "" {
			t.Errorf("frames (-want +got):\n%s", diff)
		}
		if lan.opened != 3 {
			t.Errorf("%d ports opened, want 3, because eth0 is opened again", lan.opened)
		}
	})
}

// After a delay, an announcer first waits for Sure, because the addresses may have moved.
func TestLateAnnouncementsWaitForSure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lan := &fakeLAN{begin: time.Now(), broken: map[string]error{}}
		a := NewAnnouncer(lan.open, slog.New(slog.DiscardHandler))
		kept := on("eth0", "192.0.2.1")
		lost := on("eth0", "192.0.2.2")
		twice := Schedule{Burst: 2, Spacing: time.Second}
		asked := 0
		a.Sure = func(context.Context, time.Duration) {
			asked++
			if asked > 1 {
				a.Set(map[Target]Schedule{kept: twice})
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- a.Run(ctx) }()
		a.Set(map[Target]Schedule{kept: twice, lost: twice})
		synctest.Sleep(2 * time.Second)
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		want := []string{
			"0s eth0 request 192.0.2.1", "0s eth0 reply 192.0.2.1",
			"0s eth0 request 192.0.2.2", "0s eth0 reply 192.0.2.2",
			"1s eth0 request 192.0.2.1", "1s eth0 reply 192.0.2.1",
		}
		if diff := cmp.Diff(want, lan.frames); diff != "" {
			t.Errorf("frames (-want +got):\n%s", diff)
		}
	})
}
