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
		time.Sleep(1918749 * time.Microsecond)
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
		name                     string
		read, set, master, after time.Duration
	}{
		{"read at once, and the routers known late", 0, 3200 * time.Millisecond, 3218750 * time.Microsecond, time.Second},
		{"read late", 2500 * time.Millisecond, 3 * time.Second, 3718750 * time.Microsecond, time.Second},
		{"the routers known when all timers have run out", 0, time.Minute, 61218750 * time.Microsecond, 2 * time.Second},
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
	follows := map[string]vrrp.Resume{"r": {State: vrrp.Backup, Master: beta, MasterInterval: 100 * time.Millisecond}}
	tests := []struct {
		name   string
		fresh  bool
		port   bool // listens before the first Set
		later  time.Duration
		resume map[string]vrrp.Resume
		master time.Duration
	}{
		{"just booted", true, true, 0, nil, time.Second},
		{"just booted, and nothing listened", true, false, 0, nil, time.Second},
		{"up for long", false, true, 0, nil, 321875 * time.Microsecond},
		{"after a crash", true, true, 0, follows, 321875 * time.Microsecond},
		{"a router that is added later", true, true, 5 * time.Second, nil, 5321875 * time.Microsecond},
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
