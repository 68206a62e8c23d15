package realserver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/netif"
)

const ignoreAll = "net/ipv4/conf/all/arp_ignore"

// keeperBench is a running Keeper with a fake host and fake time.
type keeperBench struct {
	bench
	keeper   *Keeper
	t        *testing.T
	config   Cluster
	refusal  error
	stamp    string
	host     Host
	changed  func() // reports an event
	reloads  chan os.Signal
	ready    bool
	summary  string
	draining bool
	ended    chan error
	stop     context.CancelFunc
}

// runKeeper runs a story with fake time, while a Keeper manages a DR real server.
func runKeeper(t *testing.T, prepare func(*keeperBench), story func(*keeperBench)) {
	synctest.Test(t, func(t *testing.T) {
		k := &keeperBench{
			bench:   newBench(t),
			t:       t,
			stamp:   "1",
			reloads: make(chan os.Signal),
			ended:   make(chan error, 1),
			config:  cluster(service("web", "dr", "192.0.2.100:80", "192.0.2.11")),
			host:    host("eth0", "192.0.2.11"),
		}
		k.config.Services[0].Protocol = "tcp"
		k.keeper = &Keeper{
			Runner: k.Runner,
			Load: func() (Cluster, error) {
				k.takeTurn()
				return k.config, k.refusal
			},
			Stamp: func() (string, error) {
				k.takeTurn()
				return k.stamp, nil
			},
			Host: func() (Host, error) {
				k.takeTurn()
				return k.host, nil
			},
			Watch: func(ctx context.Context, changed func()) error {
				k.changed = changed
				<-ctx.Done()
				return nil
			},
			Ready:     func() { k.ready = true },
			Tell:      func(s string) { k.summary = s },
			Draining:  func() { k.draining = true },
			Reloading: func() { k.ready = false },
		}
		before := k.String()
		prepare(k)
		ctx, stop := context.WithCancel(t.Context())
		k.stop = stop
		go func() { k.ended <- k.keeper.Run(ctx, k.reloads) }()
		synctest.Wait()
		story(k)
		stop()
		err := <-k.ended
		wantUndone := err == nil && !k.keeper.Leave
		if wantUndone && before != k.String() {
			t.Errorf("at the end the host is\n%s\nwant\n%s", k.String(), before)
		}
	})
}

func noPreparation(*keeperBench) {}

func TestKeeperNeedsRunnerAndLoad(t *testing.T) {
	empty := &Keeper{}
	withoutLoad := &Keeper{Runner: &Runner{}}
	for _, k := range []*Keeper{empty, withoutLoad} {
		err := k.Run(t.Context(), nil)
		if err == nil || !strings.Contains(err.Error(), "without Runner or Load") {
			t.Errorf("Run = %v, want an error about the missing field", err)
		}
	}
}

func TestKeeperRunsWithoutOptionalFields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t)
		ctx, stop := context.WithCancel(t.Context())
		web := service("web", "dr", "192.0.2.100:80", "192.0.2.11")
		k := Keeper{
			Runner: &Runner{StateDir: b.StateDir, Kernel: b.fake}, // logs to slog.Default()
			Load:   func() (Cluster, error) { return cluster(web), nil },
			Host:   func() (Host, error) { return host("eth0", "192.0.2.11"), nil },
			Watch: func(ctx context.Context, _ func()) error {
				<-ctx.Done()
				return nil
			},
			Leave: true,
			Drain: time.Second,
		}
		time.AfterFunc(3*time.Second, stop)
		if err := k.Run(ctx, nil); err != nil {
			t.Fatal(err)
		}
		isOurs := func(p netif.PresentAddress) bool { return p.Ours }
		if !slices.ContainsFunc(b.addresses, isOurs) {
			t.Errorf("addresses %v, want 192.0.2.100 on lo", b.addresses)
		}
	})
}

// advance lets time pass.
func (k *keeperBench) advance(d time.Duration) {
	k.takeTurn()
	synctest.Sleep(d)
}

// sendEvent reports a change of a link or an address.
func (k *keeperBench) sendEvent() {
	k.takeTurn()
	k.changed()
	synctest.Wait()
}

func (k *keeperBench) holds(vip string) bool {
	isVIP := func(p netif.PresentAddress) bool { return p.Prefix.Addr().String() == vip }
	return slices.ContainsFunc(k.addresses, isVIP)
}

// expectVIPs checks that the host has exactly these VIPs, and that arp_ignore is set only if it has any.
func (k *keeperBench) expectVIPs(when string, vips ...string) {
	k.t.Helper()
	for _, vip := range []string{"192.0.2.100", "192.0.2.101"} {
		want := slices.Contains(vips, vip)
		if got := k.holds(vip); got != want {
			k.t.Errorf("%s: the host has %s: %v, want %v", when, vip, got, want)
		}
	}
	ignoring := k.sysctls[ignoreAll] == "1"
	wantIgnoring := len(vips) > 0
	if ignoring != wantIgnoring {
		k.t.Errorf("%s: arp_ignore = %s with %v", when, k.sysctls[ignoreAll], vips)
	}
}

func (k *keeperBench) savedRecord() Record {
	k.t.Helper()
	record, err := LoadRecord(k.StateDir)
	if err != nil {
		k.t.Error(err)
	}
	return record
}

func TestKeeperRepairsWithinASecond(t *testing.T) {
	runKeeper(t, noPreparation, func(k *keeperBench) {
		if !k.ready || k.summary != "real server of web" {
			t.Errorf("ready = %v, summary %q", k.ready, k.summary)
		}
		k.expectVIPs("after the start", "192.0.2.100")

		// The kernel sends no events for sysctls.
		k.sysctls[ignoreAll] = "0"
		k.onChange = nil
		k.advance(time.Second)
		k.expectVIPs("a second after arp_ignore went", "192.0.2.100")

		k.addresses = slices.DeleteFunc(k.addresses, oursOnLoopback)
		k.sendEvent()
		k.expectVIPs("at the event of its loss", "192.0.2.100")

		r := k.savedRecord()
		if r.Repairs != 2 || r.Repaired != "address 192.0.2.100/32 on lo was absent" {
			t.Errorf("record %+v, want two repairs, the last one of the address", r)
		}
		if r.PID != os.Getpid() || !slices.Equal(r.Services, []string{"web"}) {
			t.Errorf("record %+v, want this process and the service web", r)
		}
		if r.Problem != "" {
			t.Errorf("the record has the problem %q", r.Problem)
		}
	})
}

func TestKeeperLimitsRepairsAgainstAnotherProgram(t *testing.T) {
	runKeeper(t, noPreparation, func(k *keeperBench) {
		// Another program removes every new address at once, with an event.
		fights := 0
		k.onChange = func() {
			k.addresses = slices.DeleteFunc(k.addresses, oursOnLoopback)
			fights++
			k.changed()
		}
		k.addresses = slices.DeleteFunc(k.addresses, oursOnLoopback)
		k.sendEvent()
		k.advance(10 * time.Second)
		if fights < 5 || fights > 40 {
			t.Errorf("%d attempts in ten seconds, want some each second and no storm", fights)
		}
		const absent = "address 192.0.2.100/32 on lo is absent instead of"
		r := k.savedRecord()
		if !strings.Contains(r.Problem, absent) || !strings.Contains(k.summary, r.Problem) {
			t.Errorf("record %+v, summary %q", r, k.summary)
		}
		k.onChange = nil
		k.advance(time.Second)
		k.expectVIPs("after the other one gave up", "192.0.2.100")
		if r := k.savedRecord(); r.Problem != "" || k.summary != "real server of web" {
			t.Errorf("afterwards: record %+v, summary %q", r, k.summary)
		}
	})
}

func TestKeeperAppliesChangedConfiguration(t *testing.T) {
	runKeeper(t, noPreparation, func(k *keeperBench) {
		other := cluster(service("dns", "dr", "192.0.2.101:53", "192.0.2.11"))
		k.config, k.stamp = other, "2"
		k.advance(2 * time.Second)
		k.expectVIPs("after the files changed", "192.0.2.101")

		k.config = Cluster{}
		const refusal = "haldir.toml:1:1: wrong"
		k.refusal = errors.New(refusal)
		k.stamp = "3"
		k.advance(2 * time.Second)
		k.expectVIPs("after a configuration that is refused", "192.0.2.101")
		r := k.savedRecord()
		if r.Refused != refusal || !strings.Contains(k.summary, refusal) {
			t.Errorf("refused: record %+v, summary %q", r, k.summary)
		}

		k.config = cluster(service("web", "dr", "192.0.2.100:80", "192.0.2.11"))
		k.refusal = nil
		k.reloads <- syscall.SIGHUP
		synctest.Wait()
		k.expectVIPs("after SIGHUP", "192.0.2.100")
		if r := k.savedRecord(); r.Refused != "" || !slices.Equal(r.Services, []string{"web"}) {
			t.Errorf("after SIGHUP: record %+v", r)
		}

		k.config = cluster(service("web", "dr", "192.0.2.100:80", "192.0.2.12"))
		k.stamp = "4"
		k.advance(2 * time.Second)
		k.expectVIPs("after no service names the host")
		r = k.savedRecord()
		if !strings.HasPrefix(r.Idle, ErrNoService.Error()) || k.summary != r.Idle {
			t.Errorf("idle: record %+v, summary %q", r, k.summary)
		}
	})
}

func TestKeeperFollowsAddressesOfHost(t *testing.T) {
	withoutAddress := func(k *keeperBench) { k.host = Host{} }
	runKeeper(t, withoutAddress, func(k *keeperBench) {
		if !k.ready {
			t.Error("it is not ready on a host that no service names yet")
		}
		k.expectVIPs("before the host has its address")
		there := host("eth0", "192.0.2.11")
		k.host = there
		k.sendEvent()
		k.expectVIPs("when it has", "192.0.2.100")

		k.host = Host{}
		k.sendEvent()
		k.advance(2 * time.Second)
		k.expectVIPs("two seconds after it lost it", "192.0.2.100")
		k.host = there
		k.sendEvent()
		k.advance(10 * time.Second)
		k.expectVIPs("after it came back", "192.0.2.100")

		k.host = Host{}
		k.sendEvent()
		k.advance(5 * time.Second)
		k.expectVIPs("five seconds after it lost it")
	})
}

func TestOnlyFirstFailureEndsKeeper(t *testing.T) {
	readOnly := func(k *keeperBench) { k.readOnly = true }
	runKeeper(t, readOnly, func(k *keeperBench) {
		err := <-k.ended
		if !errors.Is(err, syscall.EROFS) || k.ready {
			t.Errorf("Run = %v, ready = %v; want %v before it is ready", err, k.ready, syscall.EROFS)
		}
		k.ended <- errors.New("seen") // runKeeper also waits for the end of Run
	})
	runKeeper(t, noPreparation, func(k *keeperBench) {
		k.addError = errors.New("the disk of addresses is full")
		k.config = cluster(service("dns", "dr", "192.0.2.101:53", "192.0.2.11"))
		k.stamp = "2"
		k.advance(2 * time.Second)
		if r := k.savedRecord(); !strings.Contains(r.Problem, k.addError.Error()) {
			t.Errorf("record %+v", r)
		}
		k.addError = nil
		k.advance(time.Second)
		k.expectVIPs("after it can be done", "192.0.2.101")
	})
}

func TestStopDuringAChangeIsNoProblem(t *testing.T) {
	runKeeper(t, noPreparation, func(k *keeperBench) {
		k.addError = context.Canceled
		k.config = cluster(service("dns", "dr", "192.0.2.101:53", "192.0.2.11"))
		k.stamp = "2"
		k.advance(2 * time.Second)
		if problem := k.savedRecord().Problem; problem != "" {
			t.Errorf("the problem is %q", problem)
		}
	})
}

func oursOnLoopback(p netif.PresentAddress) bool { return p.Interface == "lo" && p.Ours }

func TestKeeperDrainsAndRemovesAtEnd(t *testing.T) {
	one := netif.Connection{
		Local:  netip.MustParseAddrPort("192.0.2.100:80"),
		Remote: netip.MustParseAddrPort("198.51.100.7:4000"),
	}
	t.Run("nothing", func(t *testing.T) {
		runKeeper(t, noPreparation, func(k *keeperBench) {
			k.open = []netif.Connection{one} // without Drain, the keeper does not wait for its end
			k.stop()
			synctest.Wait()
			k.expectVIPs("after the end")
			if left := k.files(); len(left) != 0 || k.draining {
				t.Errorf("left %v, draining = %v", left, k.draining)
			}
		})
	})
	t.Run("everything", func(t *testing.T) {
		withLeave := func(k *keeperBench) { k.keeper.Leave = true }
		runKeeper(t, withLeave, func(k *keeperBench) {
			k.stop()
			synctest.Wait()
			k.expectVIPs("after the end", "192.0.2.100")
		})
	})
	for _, ends := range []bool{true, false} {
		t.Run(fmt.Sprintf("when connections end=%v", ends), func(t *testing.T) {
			withDrain := func(k *keeperBench) { k.keeper.Drain = time.Minute }
			runKeeper(t, withDrain, func(k *keeperBench) {
				k.open = []netif.Connection{one}
				k.stop()
				k.advance(50 * time.Second)
				k.expectVIPs("while there is a connection", "192.0.2.100")
				if !k.draining || k.summary != "draining: 1 connections" {
					t.Errorf("draining = %v, summary %q", k.draining, k.summary)
				}
				// The keeper still repairs changes.
				k.sysctls[ignoreAll] = "0"
				k.advance(time.Second)
				k.expectVIPs("after a repair", "192.0.2.100")
				if ends {
					k.open = nil
					k.advance(time.Second)
				} else {
					k.advance(10 * time.Second)
				}
				k.expectVIPs("after the end")
			})
		})
	}
}
