package vrrp_test

import (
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
		stranger := w.startNode("b", beta)
		a := w.startNode("a", alpha)
		early := a.openEarly()
		stranger.setRouters(owner(52))
		w.want("0s b sends 255", "0s b: init to master: address owner")
		stranger.crash()
		time.Sleep(time.Second)
		a.Listen(early)
		time.Sleep(time.Second)
		a.setRouters(config(200), heard)
		w.want("2s a: init to backup: start", "2s a: init to backup: start")
		a.setRouters(config(200), heard, later)
		w.want("2s a: init to backup: start")
		time.Sleep(1300 * time.Millisecond)
		w.want("3.21875s a sends 200", "3.21875s a: backup to master: master silent")
		a.setRouters(heard, later)
		w.want("3.3s a sends 0", "3.3s a: master to leaving: removed from the configuration")
		const sinceSet = 1300 * time.Millisecond
		time.Sleep(masterDown200 - sinceSet - time.Microsecond)
		w.wantNoEvents()
		time.Sleep(time.Microsecond)
		w.want("5.21875s a sends 200", "5.21875s a sends 200",
			"5.21875s a: backup to master: master silent", "5.21875s a: backup to master: master silent")
	})
}

// This time also counts for unicast routers, whose peers were unknown before Set.
func TestListeningBeforeTheFirstSetCountsForUnicast(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.Listen(a.openEarly())
		time.Sleep(2 * time.Second)
		a.setRouters(unicast(200))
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
				a := w.startNode("a", alpha)
				early := a.openEarly()
				time.Sleep(test.read)
				a.Listen(early)
				time.Sleep(test.set - test.read)
				a.setRouters(config(200))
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
		a := w.startNode("a", alpha)
		a.Listen(a.openEarly())
		time.Sleep(2 * time.Second)
		cfg := config(200)
		cfg.Peers = []netip.Addr{beta}
		a.setRouters(cfg)
		time.Sleep(1300 * time.Millisecond)
		w.want("2s a: init to backup: start", "3.21875s a sends 200", "3.21875s a: backup to master: master silent")
	})
}

// The router cannot start at once, because it lacks an address.
func TestEarlySilenceDoesNotCountAfterAnInterruption(t *testing.T) {
	tests := map[string]func(*node){
		"an advert":      func(a *node) { a.w.injectAdvert(beta, 255, time.Second, vip) },
		"a lost carrier": func(a *node) { a.Link("eth0", false) },
	}
	for name, interrupt := range tests {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(w *world) {
				a := w.startNode("a")
				a.host.SetPending(alpha)
				a.Listen(a.openEarly())
				time.Sleep(2 * time.Second)
				a.setRouters(config(200))
				w.discardEvents()
				interrupt(a)
				w.discardEvents()
				a.host.SetAddresses(alpha)
				a.Link("eth0", true)
				time.Sleep(masterDown200 - 1)
				w.wantRoles(vrrp.Backup, a)
			})
		})
	}
}

func TestEarlySilenceCountsOnlyForTheFirstStart(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.Listen(a.openEarly())
		time.Sleep(2 * time.Second)
		a.setRouters(config(200))
		a.Standing("edge", 200, vrrp.ReasonTracker)
		a.Standing("edge", 200, "")
		time.Sleep(masterDown200 - 1)
		w.wantRoles(vrrp.Backup, a)
	})
}

func TestEarlySilenceDoesNotCountOnALinkWithoutAnEarlyPort(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha, alpha6)
		a.Listen(a.openEarly()) // over IPv4
		time.Sleep(2 * time.Second)
		a.setRouters(config6(200))
		time.Sleep(masterDown200 - 1)
		w.wantRoles(vrrp.Backup, a)
	})
}

func TestEarlyPortThatFailsLaterIsReplaced(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.Listen(a.openEarly())
		w.discardEvents()
		a.setRouters(config(255))
		w.discardEvents()
		a.host.SetExists(false)
		a.host.SetExists(true)
		time.Sleep(3 * time.Second)
		w.wantRoles(vrrp.Master, a)
		a.wantLogged("using interface", 2)
	})
}

// Early ports are a guess: those that no router needs are closed, and those that fail are
// opened again.
func TestUnneededEarlyPortsAreClosed(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		early := a.openEarly()
		a.host.SetExists(false)
		a.Listen(early)
		w.wantNoEvents()
		a.host.SetExists(true)
		a.setRouters(owner(51))
		w.want("0s a sends 255", "0s a: init to master: address owner")
		a.crash()
		if strings.Contains(a.log.String(), "cannot use interface") {
			w.Errorf("the log has a problem with an interface that no router uses:\n%s", a.log)
		}

		b := w.startNode("b", beta)
		b.Listen(b.openEarly())
		w.discardEvents()
		if b.host.OpenPorts() != 1 {
			w.Error("no port receives before the first Set")
		}
		b.Set(nil, nil)
		w.discardEvents()
		if n := b.host.OpenPorts(); n != 0 {
			w.Errorf("%d ports are open without a router", n)
		}
	})
}

// The source found before the first Set may be a virtual address. A node without another
// address cannot send, and a node with one must use that.
func TestTheSourceIsNoVirtualAddressAfterListeningEarly(t *testing.T) {
	inBubble(t, func(w *world) {
		b := w.startNode("b", beta)
		b.setRouters(config(200))
		time.Sleep(4 * time.Second)
		w.discardEvents()
		a := w.startNode("a", vip)
		a.Listen(a.openEarly())
		w.wantNoEvents()
		a.setRouters(owner(51))
		w.wantNoEvents()
		a.host.SetAddresses(vip, alpha)
		time.Sleep(1100 * time.Millisecond)
		got := w.takeEvents()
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
	follows := map[string]vrrp.Resume{
		"r": {State: vrrp.Backup, Master: beta, MasterInterval: 100 * time.Millisecond},
	}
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
				a := w.startNode("a", alpha)
				listening := vrrp.Listening{Since: time.Now()}
				if test.port {
					listening = a.openEarly()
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
				w.discardEvents()
				untilTakeover := test.master - test.later
				time.Sleep(untilTakeover - time.Microsecond)
				w.wantNoEvents()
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

// openEarly returns a port that receives from now on.
func (n *node) openEarly() vrrp.Listening {
	n.w.Helper()
	port, err := n.host.Open("eth0")
	if err != nil {
		n.w.Fatal(err)
	}
	return vrrp.Listening{Since: time.Now(), Ports: map[string]vrrp.Port{"eth0": port}}
}
