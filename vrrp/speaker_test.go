package vrrp_test

import (
	"bytes"
	stdcmp "cmp"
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

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

var (
	alpha = netip.MustParseAddr("198.51.100.1")
	beta  = netip.MustParseAddr("198.51.100.2")
	vip   = netip.MustParseAddr("192.0.2.100")
)

// Skew_Time and Active_Down_Interval (RFC 9568, 6.1) at an interval of one second, for the priority in the name.
const (
	skew100 = 609_375 * time.Microsecond
	skew150 = 414_062_500 * time.Nanosecond
	skew200 = 218_750 * time.Microsecond

	masterDown100 = 3*time.Second + skew100
	masterDown200 = 3*time.Second + skew200
)

// handoverOverlap is how long a router stays in state Leaving after it has heard its successor.
const handoverOverlap = 100 * time.Millisecond

// priorityAt is the offset of the priority in an advert.
const priorityAt = 2

func config(priority uint8) vrrp.RouterConfig {
	return vrrp.RouterConfig{
		Name:      "edge",
		Interface: "eth0",
		VRID:      51,
		Priority:  priority,
		Interval:  time.Second,
		Preempt:   true,
		Addresses: []netip.Addr{vip},
	}
}

// world is a LAN with a record of all events, in order and with the time since the start of
// the test. An event is "TIME NODE sends PRIORITY" or "TIME NODE: FROM to TO: REASON".
type world struct {
	*testing.T
	lan   *vrrptest.LAN
	start time.Time
	mu    sync.Mutex
	lines []string
}

// inBubble runs a test with fake time. It panics after a minute of real time.
func inBubble(t *testing.T, fn func(w *world)) {
	t.Helper()
	timer := time.AfterFunc(time.Minute, func() {
		panic("a test in a bubble hangs: " + t.Name())
	})
	defer timer.Stop()
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, lan: vrrptest.NewLAN(), start: time.Now()}
		w.lan.Tap(func(f vrrptest.Frame) {
			w.note("%s sends %d", f.From, f.Message[priorityAt])
		})
		fn(w)
	})
}

func (w *world) note(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	event := fmt.Sprintf(format, args...)
	w.lines = append(w.lines, fmt.Sprintf("%v %s", time.Since(w.start), event))
}

// takeEvents waits until all goroutines are idle, and returns the events since the last call.
func (w *world) takeEvents() []string {
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	lines := w.lines
	w.lines = nil
	return lines
}

// discardEvents waits until all goroutines are idle, and forgets the events so far.
func (w *world) discardEvents() { w.takeEvents() }

func (w *world) wantNoEvents() {
	w.Helper()
	w.want()
}

// want asserts all events since the last call of want or takeEvents.
func (w *world) want(lines ...string) {
	w.Helper()
	w.compare(lines, w.takeEvents())
}

// compare compares events. The order of several nodes in one instant does not matter.
func (w *world) compare(want, got []string) {
	w.Helper()
	if d := cmp.Diff(w.sortEvents(want), w.sortEvents(got)); d != "" {
		w.Errorf("unexpected events (-want +got):\n%s", d)
	}
}

// sortEvents returns a copy of the events, sorted by time and then by node. The copy is never nil.
func (w *world) sortEvents(events []string) []string {
	sorted := append([]string{}, events...)
	slices.SortStableFunc(sorted, func(a, b string) int {
		timeA, nodeA := w.parseEvent(a)
		timeB, nodeB := w.parseEvent(b)
		if timeA != timeB {
			return stdcmp.Compare(timeA, timeB)
		}
		return strings.Compare(nodeA, nodeB)
	})
	return sorted
}

func (w *world) parseEvent(event string) (at time.Duration, node string) {
	words := strings.Fields(event)
	at, err := time.ParseDuration(words[0])
	if err != nil {
		w.Fatal(err)
	}
	return at, strings.TrimSuffix(words[1], ":")
}

// node is a host with a running Speaker.
type node struct {
	*vrrp.Speaker
	w      *world
	host   *vrrptest.Host
	log    *bytes.Buffer // complete after crash
	cancel context.CancelFunc
	ended  chan error
}

// startNode starts a Speaker on a new host. It is stopped when the test ends.
func (w *world) startNode(name string, addresses ...netip.Addr) *node {
	host := w.lan.Host(name, "eth0", addresses...)
	return w.startNodeOn(name, host)
}

// startNodeOn starts a Speaker on an existing host, and records its transitions as events.
func (w *world) startNodeOn(name string, host *vrrptest.Host) *node {
	return w.startSpeaker(host, func(t vrrp.Transition) {
		w.note("%s: %s to %s: %s", name, t.From, t.To, t.Reason)
	})
}

// startSpeaker starts a Speaker with the given sink.
func (w *world) startSpeaker(host *vrrptest.Host, sink func(vrrp.Transition)) *node {
	return w.startSpeakerWith(host, host, sink)
}

// startSpeakerWith starts a Speaker on a Network that wraps the host.
func (w *world) startSpeakerWith(net vrrp.Network, host *vrrptest.Host, sink func(vrrp.Transition)) *node {
	n := &node{w: w, host: host, log: &bytes.Buffer{}, ended: make(chan error, 1)}
	log := slog.New(slog.NewTextHandler(n.log, nil))
	n.Speaker = vrrp.NewSpeaker(net, sink, log)
	var ctx context.Context
	ctx, n.cancel = context.WithCancel(context.Background())
	go func() { n.ended <- n.Run(ctx) }()
	w.Cleanup(n.crash)
	return n
}

// ignoreTransition is a sink for tests that do not check transitions.
func ignoreTransition(vrrp.Transition) {}

// setRouters calls Set without roles to resume.
func (n *node) setRouters(routers ...vrrp.RouterConfig) { n.Set(routers, nil) }

// crash ends the Speaker without a last advert.
func (n *node) crash() {
	n.cancel()
	err, open := <-n.ended
	if !open {
		return // it has crashed before
	}
	close(n.ended)
	if err != nil {
		n.w.Errorf("Run = %v", err)
	}
}

func (n *node) status() vrrp.RouterStatus {
	n.w.Helper()
	all, err := n.Status(n.w.Context())
	if err != nil || len(all) != 1 {
		n.w.Fatalf("Status = %+v, %v, want one router", all, err)
	}
	return all[0]
}

func TestElectionAndFailover(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config(200))
		w.want("0s a: init to backup: start")
		b.setRouters(config(100))
		w.want("0s b: init to backup: start")
		time.Sleep(masterDown200 - 1)
		w.wantNoEvents()
		time.Sleep(time.Nanosecond)
		w.want("3.21875s a sends 200", "3.21875s a: backup to master: master silent")
		time.Sleep(2 * time.Second)
		w.want("4.21875s a sends 200", "5.21875s a sends 200")
		a.crash()
		time.Sleep(masterDown100 - 1)
		w.wantNoEvents()
		time.Sleep(time.Nanosecond)
		w.want("8.828125s b sends 100", "8.828125s b: backup to master: master silent")
	})
}

func TestHandoverIsMakeBeforeBreak(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config(200))
		b.setRouters(config(150))
		time.Sleep(masterDown200)
		w.discardEvents()
		done := make(chan error, 1)
		go func() { done <- a.Shutdown(context.Background()) }()
		w.want("3.21875s a sends 0", "3.21875s a: master to leaving: shutdown")
		time.Sleep(skew150)
		w.want("3.6328125s b sends 150", "3.6328125s b: backup to master: master resigned")
		select {
		case <-done:
			w.Error("Shutdown returned before the linger was over")
		default:
		}
		time.Sleep(100 * time.Millisecond)
		w.want("3.7328125s a: leaving to init: successor heard")
		if err := <-done; err != nil {
			w.Errorf("Shutdown = %v", err)
		}
		if got := a.status().State; got != vrrp.Init {
			w.Errorf("state after Shutdown = %v, want init", got)
		}
		a.setRouters(config(250)) // no effect any more
		time.Sleep(900 * time.Millisecond)
		w.want("4.6328125s b sends 150")
		if got := a.status(); got.Priority != 200 || got.Reason != vrrp.ReasonSuccessor {
			w.Errorf("after Shutdown and Set: priority %d, %q, want the previous values", got.Priority, got.Reason)
		}
		a.Link("eth0", false)
		a.Link("eth0", true)
		w.wantNoEvents()
	})
}

func TestShutdownWithoutSuccessorIsBounded(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(255))
		w.want("0s a sends 255", "0s a: init to master: address owner")
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if err := a.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) {
			w.Errorf("Shutdown with a short deadline = %v", err)
		}
		if err := a.Shutdown(context.Background()); err != nil {
			w.Errorf("Shutdown = %v", err)
		}
		w.want("0s a sends 0", "0s a: master to leaving: shutdown", "4s a: leaving to init: no successor heard")
	})
}

func TestShutdownOfNothingReturnsAtOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		for range 2 {
			if err := a.Shutdown(context.Background()); err != nil {
				w.Errorf("Shutdown = %v", err)
			}
		}
		if got := time.Since(w.start); got != 0 {
			w.Errorf("Shutdown took %v", got)
		}
	})
}

func TestSetIsIdempotentAndReconfigures(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config(200))
		b.setRouters(config(100))
		time.Sleep(masterDown200 + 300*time.Millisecond)
		w.discardEvents()
		a.setRouters(config(200))
		a.setRouters(config(200))
		time.Sleep(700 * time.Millisecond)
		w.want("4.21875s a sends 200")
		time.Sleep(500 * time.Millisecond)
		lower := config(50)
		a.setRouters(lower)
		w.want("4.71875s a sends 50")
		time.Sleep(3 * time.Second)
		// b heard 200 for the last time at 4.21875 s and waits 3.609375 s.
		w.want("5.71875s a sends 50", "6.71875s a sends 50", "7.71875s a sends 50")
		time.Sleep(200 * time.Millisecond)
		w.want("7.828125s b sends 100", "7.828125s b: backup to master: took over from a lower priority",
			"7.828125s a sends 50", "7.828125s a: master to backup: higher priority heard",
			"7.828125s b: master to master: second master heard, staying master",
			"7.838125s b sends 100")
		if got := a.status().Priority; got != 50 {
			w.Errorf("priority in the status = %d, want 50", got)
		}
	})
}

func TestRemovedRouterHandsOverAndVanishes(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config(200))
		b.setRouters(config(100))
		time.Sleep(masterDown200)
		w.discardEvents()
		a.Set(nil, nil)
		w.want("3.21875s a sends 0", "3.21875s a: master to leaving: removed from the configuration")
		got := a.status()
		if got.State != vrrp.Leaving || got.Reason != vrrp.ReasonRemoved {
			w.Errorf("status while handing over = %v, %v", got.State, got.Reason)
		}
		time.Sleep(skew100 + handoverOverlap)
		w.want("3.828125s b sends 100", "3.828125s b: backup to master: master resigned",
			"3.928125s a: leaving to init: successor heard")
		if all, err := a.Status(w.Context()); err != nil || len(all) != 0 {
			w.Errorf("Status = %+v, %v, want none", all, err)
		}
	})
}

// A router with a new name or VRID is a different router. The old one hands over first, and
// the new one starts after that.
func TestReplacedRouterWaitsForTheOldOne(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(255))
		w.discardEvents()
		renamed := config(255)
		renamed.Name = "other"
		a.setRouters(renamed)
		a.Standing("other", 255, "")
		a.wantProblem("") // the old router's VRID is no conflict
		time.Sleep(4 * time.Second)
		w.want("0s a sends 0", "0s a: master to leaving: removed from the configuration",
			"4s a: leaving to init: no successor heard", "4s a sends 255", "4s a: init to master: address owner")
		if got := a.status().Name; got != "other" {
			w.Errorf("router = %q, want other", got)
		}
	})
}

func TestUnusableRoutersAreShown(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		bad := config(100)
		twin := config(100)
		good := config(100)
		bad.Name, bad.VRID = "bad", 0
		twin.Name = "twin"
		a.setRouters(good, twin, bad)
		w.want("0s a: init to backup: start")
		all, err := a.Status(w.Context())
		if err != nil {
			w.Fatal(err)
		}
		got := map[string]string{}
		for _, s := range all {
			got[s.Name] = s.State.String() + " " + s.Problem
		}
		want := map[string]string{
			"bad":  `init virtual router "bad": VRID 0: must be 1..255`,
			"edge": "backup ",
			"twin": `init VRID 51 on eth0 is already used by virtual router "edge"`,
		}
		if d := cmp.Diff(want, got); d != "" {
			w.Errorf("status (-want +got):\n%s", d)
		}
	})
}

func TestResumedSpeakerStaysMaster(t *testing.T) {
	inBubble(t, func(w *world) {
		host := w.lan.Host("a", "eth0", alpha)
		a := w.startNodeOn("a", host)
		b := w.startNode("b", beta)
		a.setRouters(config(200))
		b.setRouters(config(100))
		time.Sleep(masterDown200)
		since := a.status().Since
		a.crash()
		time.Sleep(2 * time.Second)
		w.discardEvents()
		a = w.startNodeOn("a", host)
		asMaster := vrrp.Resume{State: vrrp.Master, Since: since, Silent: 2 * time.Second}
		a.Set([]vrrp.RouterConfig{config(200)}, map[string]vrrp.Resume{"edge": asMaster})
		w.want("5.21875s a sends 200", "5.21875s a: init to master: resumed after a crash")
		if got := a.status().Since; !got.Equal(since) {
			w.Errorf("since = %v, want %v", got, since)
		}
		time.Sleep(time.Second)
		w.want("6.21875s a sends 200")
		a.Link("eth0", false)
		a.Link("eth0", true) // the role is resumed only once
		w.want("6.21875s a: master to init: link down", "6.21875s a: init to backup: link up")
	})
}

// The time until the interface is open counts as silence.
func TestResumeCountsTheTimeUntilTheInterfaceIsOpen(t *testing.T) {
	inBubble(t, func(w *world) {
		host := w.lan.Host("a", "eth0", alpha)
		host.SetExists(false)
		a := w.startNodeOn("a", host)
		asMaster := vrrp.Resume{State: vrrp.Master, Silent: 2 * time.Second}
		a.Set([]vrrp.RouterConfig{config(200)}, map[string]vrrp.Resume{"edge": asMaster})
		time.Sleep(1500 * time.Millisecond)
		host.SetExists(true)
		time.Sleep(time.Second)
		w.want("2s a: init to backup: own silence outlasted the peer's patience")
	})
}

func TestRunEndsAndCannotBeRepeated(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(255))
		w.discardEvents()
		a.crash()
		w.wantNoEvents() // no priority 0
		err := a.Run(w.Context())
		if err == nil || !strings.Contains(err.Error(), "already called") {
			w.Errorf("second Run = %v", err)
		}
		if _, err := a.Status(w.Context()); !errors.Is(err, vrrp.ErrStopped) {
			w.Errorf("Status after Run = %v, want ErrStopped", err)
		}
		if err := a.Shutdown(w.Context()); !errors.Is(err, vrrp.ErrStopped) {
			w.Errorf("Shutdown after Run = %v, want ErrStopped", err)
		}
	})
}

// Adverts that are due together are sent together, before the sink is called.
func TestManyRoutersOnOneLink(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		var set []vrrp.RouterConfig
		for vrid := 255; vrid >= 1; vrid-- {
			cfg := config(255)
			cfg.Name = fmt.Sprintf("r%03d", vrid)
			cfg.VRID = uint8(vrid)
			cfg.Interval = 100 * time.Millisecond
			set = append(set, cfg)
		}
		a.Set(set, nil)
		w.discardEvents()
		time.Sleep(time.Second)
		lines := w.takeEvents()
		if len(lines) != 2550 {
			w.Fatalf("%d adverts in a second, want 2550", len(lines))
		}
		first := lines[0]
		last := lines[len(lines)-1]
		if !strings.HasPrefix(first, "100ms ") || !strings.HasPrefix(last, "1s ") {
			w.Errorf("adverts from %q to %q, want from 100ms to 1s", first, last)
		}
		byName := func(x, y vrrp.RouterStatus) int { return strings.Compare(x.Name, y.Name) }
		all, err := a.Status(w.Context())
		if err != nil || len(all) != 255 || !slices.IsSortedFunc(all, byName) {
			w.Errorf("Status has %d routers (%v), want 255 sorted by name", len(all), err)
		}
		for _, s := range all {
			if s.Sent != 11 || s.MaxLateness != 0 {
				w.Fatalf("%s: sent %d, lateness %v, want 11, 0", s.Name, s.Sent, s.MaxLateness)
			}
		}
	})
}
