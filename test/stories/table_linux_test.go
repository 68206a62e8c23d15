package stories

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// ownPort is the port of a service whose real server is the director itself. oddPort is the port of
// a service whose scheduler is missing in the kernel at first.
const (
	ownPort      = 8007
	oddPort      = 8008
	oddScheduler = "ovf"
)

// tableServices returns the part of the configuration that tableStory needs.
func tableServices(spec lab.Spec) string {
	own := netip.AddrPortFrom(spec.VIP(), ownPort)
	odd := netip.AddrPortFrom(spec.VIP(), oddPort)
	rs1 := lab.Host(lab.IPv4.Segment, lab.HostReal)
	return fmt.Sprintf(`
[[service]]
name = "own"
listen = ["%s"]
real = [{ address = "local" }]

[[service]]
name = "odd"
listen = ["%s"]
scheduler = "%s"
real = [{ address = "%s" }]

[ipvs.timeouts]
tcp = "2h"
`, own, odd, oddScheduler, rs1)
}

// hideScheduler removes the module of a scheduler, and returns a function that restores it. It does so
// only in a guest, because a test must not change the modules of the host.
func hideScheduler(t *testing.T) (hidden bool, unhide func() error) {
	t.Helper()
	release, inside := guest.Inside()
	if !inside {
		return false, nil
	}
	_ = unix.DeleteModule("ip_vs_"+oddScheduler, unix.O_NONBLOCK)
	file := filepath.Join("/lib/modules", release, "kernel/net/netfilter/ipvs/ip_vs_"+oddScheduler+".ko")
	if err := os.Rename(file, file+".hidden"); err != nil {
		t.Fatal(err)
	}
	done := false
	unhide = func() error {
		if done {
			return nil
		}
		done = true
		return os.Rename(file+".hidden", file)
	}
	t.Cleanup(func() { _ = unhide() })
	return true, unhide
}

func ipvsadm(n *lab.Node, args ...string) (out string, err error) {
	err = n.Do(func() error {
		b, err := exec.Command("ipvsadm", args...).CombinedOutput()
		out = string(b)
		if err != nil {
			return fmt.Errorf("ipvsadm %s: %w: %s", strings.Join(args, " "), err, out)
		}
		return nil
	})
	return out, err
}

// ipvsRules returns the sorted output of ipvsadm -S. It leaves out the service "held", whose servers change
// during the test.
func ipvsRules(n *lab.Node) ([]string, error) {
	out, err := ipvsadm(n, "-S", "-n")
	if err != nil {
		return nil, err
	}
	lines := strings.Split(strings.TrimSpace(out), "\n")
	port := fmt.Sprintf(":%d ", heldPort)
	lines = slices.DeleteFunc(lines, func(line string) bool {
		return strings.Contains(line, port)
	})
	slices.Sort(lines)
	return lines, nil
}

// connectionsOf returns the kernel's count of connections for a service.
func connectionsOf(status api.Status, name string) uint64 {
	for _, s := range status.Services {
		if s.Name == name && s.Stats != nil {
			return s.Stats.Connections
		}
	}
	return 0
}

// tableStory changes the IPVS table of a running director, kills the director, and unloads ip_vs. Each
// time the table must recover.
func tableStory(ctx context.Context, t *testing.T, c *lab.Cluster, hidden bool, unhide func() error) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		testenv.Must(t, err)
	}
	d1 := c.Node("d1")
	status := func() api.Status {
		t.Helper()
		s, err := d1.Status(ctx)
		must(err)
		return s
	}
	own, err := startGreeter(d1, ownPort)
	must(err)
	defer func() { _ = own.Close() }()
	callOwn := func(context.Context) error {
		conn, by, err := callService(c, ownPort)
		if err != nil {
			return err
		}
		if by != "d1" {
			return fmt.Errorf("%s answered, not the director itself", by)
		}
		return hangUp(conn)
	}
	mustAwait(ctx, t, "the director to answer itself", callOwn)

	// A service that the kernel cannot load does not affect others, and is loaded as soon as possible.
	if hidden {
		text := strings.Join(status().Problems, "\n")
		for _, word := range []string{`service "odd"`, "ip_vs_" + oddScheduler, "no such scheduler"} {
			if !strings.Contains(text, word) {
				t.Errorf("the problems do not mention %q:\n%s", word, text)
			}
		}
		must(unhide())
	}
	// Wait until the director has read the table back. It would not report earlier changes as drift.
	mustAwait(ctx, t, "every service to be loaded", func(ctx context.Context) error {
		s, err := d1.Status(ctx)
		if err != nil {
			return err
		}
		text := strings.Join(s.Problems, "\n")
		if strings.Contains(text, `service "odd"`) {
			return errors.New(text)
		}
		return allLoaded(ctx, d1)
	})

	timeouts, err := ipvsadm(d1, "-L", "--timeout")
	must(err)
	if !strings.Contains(timeouts, ": 7200 ") {
		t.Errorf("timeouts are %q, want 7200 s for tcp", timeouts)
	}

	// Another program changes the table.
	before, err := ipvsRules(d1)
	must(err)
	foreign := "-A -t 203.0.113.1:80 -s rr"
	vip := c.Spec.VIP().String()
	commands := []string{
		foreign,
		fmt.Sprintf("-e -t %s:%d -r %s:%d -g -w 77", vip, oddPort, lab.Host(lab.IPv4.Segment, lab.HostReal), oddPort),
		fmt.Sprintf("-E -t %s:%d -s rr", vip, oddPort),
		fmt.Sprintf("-D -t %s:%d", vip, ownPort),
	}
	for _, command := range commands {
		_, err := ipvsadm(d1, strings.Fields(command)...)
		must(err)
	}
	want := append(slices.Clone(before), foreign)
	slices.Sort(want)
	mustAwait(ctx, t, "the table to be repaired", func(context.Context) error {
		got, err := ipvsRules(d1)
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("the table is %q, want %q", got, want)
		}
		return err
	})
	mustAwait(ctx, t, "the status to report the repair", func(ctx context.Context) error {
		s, err := d1.Status(ctx)
		if err != nil {
			return err
		}
		repaired := s.Drift != nil && s.Drift.Operations != 0
		if !repaired || !slices.Contains(s.Foreign, "tcp 203.0.113.1:80") {
			return fmt.Errorf("drift %+v, foreign %v", s.Drift, s.Foreign)
		}
		return nil
	})
	events, err := d1.Haldir(ctx, "events", "--run-dir", d1.RunDir())
	must(err)
	if !strings.Contains(events, "drift ipvs: undone") {
		t.Errorf("the journal does not mention the drift:\n%s", events)
	}

	// After a crash of all processes, the next haldir must adopt the existing entries. The counters
	// show it: a new entry would start at 0.
	must(callOwn(ctx))
	counted := func() uint64 { return connectionsOf(status(), "held") }
	held := counted()
	if held == 0 {
		t.Fatal("the kernel has counted no connection of the held service")
	}
	upgradeStory(ctx, t, c, want)
	must(d1.KillAll())
	mustAwait(ctx, t, "the API to stop answering", func(ctx context.Context) error {
		_, err := d1.Status(ctx)
		if errors.Is(err, api.ErrNotRunning) {
			return nil
		}
		return fmt.Errorf("asking a dead director: %w", err)
	})
	must(d1.StartDirector())
	_, err = d1.AwaitState(ctx, "master")
	must(err)
	mustAwait(ctx, t, "every service to be adopted", func(ctx context.Context) error { return allLoaded(ctx, d1) })
	if now := counted(); now < held {
		t.Errorf("the held service has counted %d connections after the crash, and %d before", now, held)
	}
	got, err := ipvsRules(d1)
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("after the crash the table is %q, %v, want %q", got, err, want)
	}
	if hidden {
		moduleStory(ctx, t, d1)
		mustAwait(ctx, t, "the director to answer itself again", callOwn)
	}
	must(d1.StopDirector(ctx))
	timeouts, err = ipvsadm(d1, "-L", "--timeout")
	if err != nil || strings.Contains(timeouts, ": 7200 ") {
		t.Errorf("after the stop the timeouts are %q, %v, want the original ones", timeouts, err)
	}
}

// moduleStory unloads ip_vs while a director runs, and waits until the director has loaded it and the
// table again.
func moduleStory(ctx context.Context, t *testing.T, d1 *lab.Node) {
	t.Helper()
	err := lab.Await(ctx, "ip_vs to be unloaded", func(context.Context) error {
		if _, err := ipvsadm(d1, "-C"); err != nil {
			return err
		}
		return unloadIPVS()
	})
	if err != nil {
		t.Fatal(err)
	}
	err = lab.Await(ctx, "the table to be loaded again", func(ctx context.Context) error {
		if err := allLoaded(ctx, d1); err != nil {
			return err
		}
		out, err := ipvsadm(d1, "-L", "--timeout")
		if err == nil && !strings.Contains(out, ": 7200 ") {
			err = fmt.Errorf("the timeouts are %q", out)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// allLoaded returns an error if the kernel lacks a service.
func allLoaded(ctx context.Context, n *lab.Node) error {
	status, err := n.Status(ctx)
	if err != nil {
		return err
	}
	for _, s := range status.Services {
		loaded := s.Loaded != nil && *s.Loaded
		if !loaded || s.Error != "" {
			return fmt.Errorf("service %s: loaded %v, %q; problems: %q", s.Name, s.Loaded, s.Error, status.Problems)
		}
	}
	return nil
}

// unloadIPVS unloads ip_vs and the modules that depend on it.
func unloadIPVS() error {
	loaded, err := ipvsModules()
	if err != nil {
		return err
	}
	var errs []error // they matter only if a module is left
	for _, name := range loaded {
		errs = append(errs, unix.DeleteModule(name, unix.O_NONBLOCK))
	}
	left, err := ipvsModules()
	if err != nil {
		return err
	}
	if len(left) > 0 {
		return fmt.Errorf("%v are loaded: %w", left, errors.Join(errs...))
	}
	return nil
}

// ipvsModules lists the loaded modules of IPVS in an order in which they can be unloaded.
func ipvsModules() ([]string, error) {
	text, err := os.ReadFile("/proc/modules")
	if err != nil {
		return nil, err
	}
	var names []string
	for line := range strings.Lines(string(text)) {
		name, _, _ := strings.Cut(line, " ")
		if strings.HasPrefix(name, "ip_vs") {
			names = append(names, name)
		}
	}
	return names, nil
}
