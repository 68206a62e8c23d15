package vrrp_test

import (
	"bytes"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// A new router waits 3.21875 s for a master. The 2 s during which the Speaker listened
// before its first Set count. Routers that a later Set adds, and those whose VRID was
// received, wait for the full time.
func TestListeningBeforeTheFirstSetCounts(t *testing.T) {
	inBubble(t, func(w *world) {
		heard := config(200)
		later := config(200)
		heard.Name, heard.VRID = "heard", 52
		later.Name, later.VRID = "later", 53
		stranger := w.node("b", beta)
		a := w.node("a", alpha)
		early := a.early()
		stranger.Set([]vrrp.RouterConfig{owner(52)}, nil)
		w.want("0s b sends 255", "0s b: init to master: address owner")
		stranger.crash()
		time.Sleep(time.Second)
		a.Listen(early)
		time.Sleep(time.Second)
		a.Set([]vrrp.RouterConfig{config(200), heard}, nil)
		w.want("2s a: init to backup: start", "2s a: init to backup: start")
		a.Set([]vrrp.RouterConfig{config(200), heard, later}, nil)
		w.want("2s a: init to backup: start")
		time.Sleep(1300 * time.Millisecond)
		w.want("3.21875s a sends 200", "3.21875s a: backup to master: master silent")
		a.Set([]vrrp.RouterConfig{heard, later}, nil)
		w.want("3.3s a sends 0", "3.3s a: master to leaving: removed from the configuration")
		const sinceSet = 1300 * time.Millisecond
		time.Sleep(masterDown200 - sinceSet - time.Microsecond)
		w.want()
		time.Sleep(time.Microsecond)
		w.want("5.21875s a sends 200", "5.21875s a sends 200",
			"5.21875s a: backup to master: master silent", "5.21875s a: backup to master: master silent")
	})
}

// This time also counts for unicast routers, whose peers were unknown before Set.
func TestListeningBeforeTheFirstSetCountsForUnicast(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.node("a", alpha)
		a.Listen(a.early())
		time.Sleep(2 * time.Second)
		a.Set([]vrrp.RouterConfig{unicast(200)}, nil)
		time.Sleep(1300 * time.Millisecond)
		w.want("2s a: init to backup: start", "3.21875s a sends 200", "3.21875s a: backup to master: master silent")
	})
}

// A router listens for at least one interval after the loop began to read packets, so that
// it hears a running master. That holds even if earlier packets were lost, or if the first
// Set comes late.
func TestListeningBeforeTheFirstSetLeavesAnIntervalToHear(t *testing.T) {
	tests := []struct {
		name      string
		read, set time.Duration // when Listen and Set are called
		master    time.Duration // when the router takes over
		after     time.Duration // how long the test waits after Set
	}{
		{
			name:   "read at once, and the routers known late",
			set:    3200 * time.Millisecond,
			master: masterDown200,
			after:  time.Second,
		},
		{
			name:   "read late",
			read:   2500 * time.Millisecond,
			set:    3 * time.Second,
			master: 3500*time.Millisecond + skew200,
			after:  time.Second,
		},
		{
			name:   "the routers known when all timers have run out",
			set:    time.Minute,
			master: 61*time.Second + skew200,
			after:  2 * time.Second,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			inBubble(t, func(w *world) {
				a := w.node("a", alpha)
				early := a.early()
				time.Sleep(test.read)
				a.Listen(early)
				time.Sleep(test.set - test.read)
				a.Set([]vrrp.RouterConfig{config(200)}, nil)
				w.want(fmt.Sprintf("%v a: init to backup: start", test.set))
				time.Sleep(test.after)
				w.want(fmt.Sprintf("%v a sends 200", test.master),
					fmt.Sprintf("%v a: backup to master: master silent", test.master))
			})
		})
	}
}

// The source address for the peers is found only after Set. The time before that still
// counts.
func TestListeningBeforeTheFirstSetCountsForUnicastRouters(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.node("a", alpha)
		a.Listen(a.early())
		time.Sleep(2 * time.Second)
		cfg := config(200)
		cfg.Peers = []netip.Addr{beta}
		a.Set([]vrrp.RouterConfig{cfg}, nil)
		time.Sleep(1300 * time.Millisecond)
		w.want("2s a: init to backup: start", "3.21875s a sends 200", "3.21875s a: backup to master: master silent")
	})
}

// Early ports are a guess: those that no router needs are closed, and those that fail are
// opened again.
func TestUnneededEarlyPortsAreClosed(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.node("a", alpha)
		early := a.early()
		a.host.SetExists(false)
		a.Listen(early)
		w.want()
		a.host.SetExists(true)
		a.Set([]vrrp.RouterConfig{owner(51)}, nil)
		w.want("0s a sends 255", "0s a: init to master: address owner")
		a.crash()
		if bytes.Contains(a.log.Bytes(), []byte("cannot use interface")) {
			w.Errorf("the log has a problem with an interface that no router uses:\n%s", a.log)
		}

		b := w.node("b", beta)
		b.Listen(b.early())
		w.took()
		if b.host.OpenPorts() != 1 {
			w.Error("no port receives before the first Set")
		}
		b.Set(nil, nil)
		w.took()
		if n := b.host.OpenPorts(); n != 0 {
			w.Errorf("%d ports are open without a router", n)
		}
	})
}

// The source found before the first Set may be a virtual address. A node without another
// address cannot send, and a node with one must use that.
func TestTheSourceIsNoVirtualAddressAfterListeningEarly(t *testing.T) {
	inBubble(t, func(w *world) {
		b := w.node("b", beta)
		b.Set([]vrrp.RouterConfig{config(200)}, nil)
		time.Sleep(4 * time.Second)
		w.took()
		a := w.node("a", vip)
		a.Listen(a.early())
		w.want()
		a.Set([]vrrp.RouterConfig{owner(51)}, nil)
		w.want()
		a.host.SetAddresses(vip, alpha)
		time.Sleep(1100 * time.Millisecond)
		got := w.took()
		want := "a: init to master: address owner"
		if !strings.Contains(strings.Join(got, "\n"), want) {
			w.Errorf("%q, want %q once there is an address to speak with", got, want)
		}
	})
}

// On a host that has just booted, switches may not forward yet. That delays only routers
// that start from nothing, and not those that resume.
func TestLinksOfAHostThatHasJustBootedSettle(t *testing.T) {
	const masterDown = masterDown200 / 10 // at an interval of 100 ms
	follows := map[string]vrrp.Resume{"r": {State: vrrp.Backup, Master: beta, MasterInterval: 100 * time.Millisecond}}
	tests := []struct {
		name   string
		fresh  bool
		port   bool // listens before the first Set
		later  time.Duration
		resume map[string]vrrp.Resume
		master time.Duration
	}{
		{name: "just booted", fresh: true, port: true, master: time.Second},
		{name: "just booted, and nothing listened", fresh: true, master: time.Second},
		{name: "up for long", port: true, master: masterDown},
		{name: "after a crash", fresh: true, port: true, resume: follows, master: masterDown},
		{
			name:   "a router that is added later",
			fresh:  true,
			port:   true,
			later:  5 * time.Second,
			master: 5*time.Second + masterDown,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			inBubble(t, func(w *world) {
				a := w.node("a", alpha)
				listening := vrrp.Listening{Since: time.Now()}
				if test.port {
					listening = a.early()
				}
				listening.Fresh = test.fresh
				a.Listen(listening)
				if test.later > 0 {
					a.Set(nil, nil)
					time.Sleep(test.later)
				}
				cfg := config(200)
				cfg.Name = "r"
				cfg.Interval = 100 * time.Millisecond
				a.Set([]vrrp.RouterConfig{cfg}, test.resume)
				w.took()
				time.Sleep(test.master - test.later - time.Microsecond)
				w.want()
				time.Sleep(time.Microsecond)
				w.want(fmt.Sprintf("%v a sends 200", test.master),
					fmt.Sprintf("%v a: backup to master: master silent", test.master))
			})
		})
	}
}

func owner(vrid uint8) vrrp.RouterConfig {
	cfg := config(255)
	cfg.VRID = vrid
	return cfg
}

// early returns a port that receives from now on.
func (n *node) early() vrrp.Listening {
	n.w.Helper()
	port, err := n.host.Open("eth0")
	if err != nil {
		n.w.Fatal(err)
	}
	return vrrp.Listening{Since: time.Now(), Ports: map[string]vrrp.Port{"eth0": port}}
}
