package realserver

import (
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// bench is a Runner on a fake host.
type bench struct {
	*fake
	*Runner
}

func newBench(t *testing.T) bench {
	f := newFake(t)
	dir := filepath.Join(t.TempDir(), "run")
	f.record = filepath.Join(dir, sysctlRecord)
	runner := &Runner{StateDir: dir, Kernel: f, Log: slog.New(slog.DiscardHandler)}
	return bench{fake: f, Runner: runner}
}

// files lists the files in the StateDir.
func (b bench) files() []string {
	entries, err := os.ReadDir(b.StateDir)
	if err != nil && !os.IsNotExist(err) {
		b.t.Error(err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func desired(t *testing.T, services ...Service) State {
	t.Helper()
	host := host("eth0", "192.0.2.11", "eth0", "2001:db8::11")
	host.MTU = map[string]int{"eth0": 1500}
	s, err := Desired(cluster(services...), host)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func everyMode(t *testing.T) State {
	services := append(plainModes(),
		tunnelled("gue", "192.0.2.103:80", "gue", 6080),
		tunnelled("gre", "192.0.2.104:80", "gre", noPort),
		over6(tunnelled("gue6", "[2001:db8::103]:80", "gue", 6080)),
		over6(tunnelled("gre6", "[2001:db8::104]:80", "gre", noPort)),
		over6(tunnelled("4in6", "192.0.2.105:80", "ipip", noPort)),
		tunnelled("6in4", "[2001:db8::105]:80", "ipip", noPort),
	)
	return desired(t, services...)
}

func someModes(t *testing.T) State {
	gue6 := over6(tunnelled("gue6", "[2001:db8::103]:80", "gue", 6080))
	services := append(plainModes(), gue6)
	return desired(t, services...)
}

// plainModes returns a service of each mode, with IP in IP as the only tunnel.
func plainModes() []Service {
	return []Service{
		service("dr", "dr", "192.0.2.100:80", "192.0.2.11"),
		tunnelled("tun", "192.0.2.101:80", "ipip", noPort),
		service("nat", "nat", "192.0.2.100:81", "192.0.2.11"),
		redirected("redirect", "192.0.2.102:80", "192.0.2.11", 8080),
	}
}

const (
	noPort   = 0 // for tunnelled: only GUE has a port
	samePort = 0 // for redirected: the port of the service
)

// tunnelled returns a TUN service.
func tunnelled(name, listen, kind string, port uint16) Service {
	s := service(name, "tun", listen, "192.0.2.11")
	s.Protocol = "tcp"
	s.Tunnel = Tunnel{Type: kind, Port: port}
	return s
}

// over6 replaces the real server of a service with an IPv6 one.
func over6(s Service) Service {
	s.Real[0] = netip.MustParseAddrPort("[2001:db8::11]:0")
	return s
}

// redirected returns a DR service whose real server redirects packets to a port.
func redirected(name, listen, real string, to uint16) Service {
	s := service(name, "dr", listen, real)
	s.Protocol, s.Redirect = "tcp", true
	s.Real[0] = netip.AddrPortFrom(s.Real[0].Addr(), to)
	return s
}

func gueOnly(t *testing.T) State { return desired(t, tunnelled("gue", "192.0.2.103:80", "gue", 6081)) }

func natOnly(t *testing.T) State {
	return desired(t, service("nat", "nat", "192.0.2.100:81", "192.0.2.11"))
}

// In the following tests the fake kernel checks its rules after every change.

func TestApplyCompletesAfterCrash(t *testing.T) {
	testenv.Long(t)
	testenv.HostOnly(t)
	want := newBench(t)
	if err := want.Apply(t.Context(), everyMode(t)); err != nil {
		t.Fatal(err)
	}
	for step := 1; ; step++ {
		b := newBench(t)
		before := b.String()
		died := b.crashApply(step, everyMode(t))
		if err := b.Apply(t.Context(), everyMode(t)); err != nil {
			t.Fatalf("killed at step %d, then applied: %v", step, err)
		}
		if d := cmp.Diff(want.String(), b.String()); d != "" {
			t.Fatalf("killed at step %d, then applied (-want +got):\n%s", step, d)
		}
		b.expectUndone(before, "killed at step", step, "then applied, then removed")
		if !died {
			if step < 30 {
				t.Errorf("apply took %d steps, so not every one was tried", step)
			}
			return
		}
	}
}

func TestRemoveCompletesAfterCrashOfApply(t *testing.T) {
	testenv.Long(t)
	testenv.HostOnly(t)
	for step := 1; ; step++ {
		b := newBench(t)
		before := b.String()
		died := b.crashApply(step, everyMode(t))
		b.expectUndone(before, "apply killed at step", step)
		if !died {
			return
		}
	}
}

func TestRemoveCompletesAfterCrash(t *testing.T) {
	testenv.HostOnly(t)
	for step := 1; ; step++ {
		b := newBench(t)
		before := b.String()
		if err := b.Apply(t.Context(), everyMode(t)); err != nil {
			t.Fatal(err)
		}
		died := b.crashRemove(step)
		b.expectUndone(before, "remove killed at step", step)
		if !died {
			if step < 15 {
				t.Errorf("remove took %d steps, so not every one was tried", step)
			}
			return
		}
	}
}

func TestApplyCompletesAfterCrashOfRemove(t *testing.T) {
	testenv.Long(t)
	testenv.HostOnly(t)
	want := newBench(t)
	if err := want.Apply(t.Context(), everyMode(t)); err != nil {
		t.Fatal(err)
	}
	for step := 1; ; step++ {
		b := newBench(t)
		before := b.String()
		if err := b.Apply(t.Context(), everyMode(t)); err != nil {
			t.Fatal(err)
		}
		died := b.crashRemove(step)
		if err := b.Apply(t.Context(), everyMode(t)); err != nil {
			t.Fatalf("remove killed at step %d, then applied: %v", step, err)
		}
		if d := cmp.Diff(want.String(), b.String()); d != "" {
			t.Fatalf("remove killed at step %d, then applied (-want +got):\n%s", step, d)
		}
		b.expectUndone(before, "remove killed at step", step, "applied, removed")
		if !died {
			return
		}
	}
}

func TestModeChangeCompletesAfterCrash(t *testing.T) {
	testenv.Long(t)
	testenv.HostOnly(t)
	changes := []struct {
		name     string
		from, to func(*testing.T) State
	}{
		{"from some modes to nat", someModes, natOnly},
		{"from some modes to gue", someModes, gueOnly},
		{"from nat to some modes", natOnly, someModes},
	}
	for _, change := range changes {
		t.Run(change.name, func(t *testing.T) {
			want := newBench(t)
			if err := want.Apply(t.Context(), change.to(t)); err != nil {
				t.Fatal(err)
			}
			for step := 1; ; step++ {
				b := newBench(t)
				before := b.String()
				if err := b.Apply(t.Context(), change.from(t)); err != nil {
					t.Fatal(err)
				}
				died := b.crashApply(step, change.to(t))
				if err := b.Apply(t.Context(), change.to(t)); err != nil {
					t.Fatalf("killed at step %d, then applied: %v", step, err)
				}
				if d := cmp.Diff(want.String(), b.String()); d != "" {
					t.Fatalf("killed at step %d, then applied (-want +got):\n%s", step, d)
				}
				b.expectUndone(before, "killed at step", step)
				if !died {
					return
				}
			}
		})
	}
}

// crashApply calls Apply, and reports whether it was killed at the given step.
func (b bench) crashApply(step int, state State) (died bool) {
	apply := func() { _ = b.Apply(b.t.Context(), state) }
	return b.runUntilKilled(step, apply)
}

// crashRemove calls Remove, and reports whether it was killed at the given step.
func (b bench) crashRemove(step int) (died bool) {
	remove := func() { _ = b.Remove(b.t.Context()) }
	return b.runUntilKilled(step, remove)
}

// expectUndone removes everything and compares the host with its previous state.
func (b bench) expectUndone(before string, story ...any) {
	b.t.Helper()
	if err := b.Remove(b.t.Context()); err != nil {
		b.t.Fatalf("%v: Remove: %v", story, err)
	}
	if d := cmp.Diff(before, b.String()); d != "" {
		b.t.Fatalf("%v: after Remove (-before +after):\n%s", story, d)
	}
	if left := b.files(); len(left) != 0 {
		b.t.Fatalf("%v: after Remove there are still %v", story, left)
	}
}
