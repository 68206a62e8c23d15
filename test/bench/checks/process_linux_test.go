package checkbench

import (
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// checkerProcess is a checker process, and the director's end of its link.
type checkerProcess struct {
	observed
	director *supervisor.Conn
}

// binary returns the path of haldir. It skips the benchmark if HALDIR_BINARY is not set.
func binary(b *testing.B) string {
	b.Helper()
	name := os.Getenv("HALDIR_BINARY")
	if name == "" {
		b.Skip("HALDIR_BINARY is not set: run make bench-checks")
	}
	return name
}

// startChecker starts a checker with additional environment variables.
func startChecker(b *testing.B, environment ...string) *checkerProcess {
	b.Helper()
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		b.Fatal(err)
	}
	ours := os.NewFile(uintptr(pair[0]), "director")
	theirs := os.NewFile(uintptr(pair[1]), "checker")
	read, write, err := os.Pipe() // the checker exits when write is closed
	if err != nil {
		b.Fatal(err)
	}
	cmd := exec.Command(binary(b), "internal-checker")
	cmd.Env = append(os.Environ(), "HALDIR_ROLE=checker")
	cmd.Env = append(cmd.Env, environment...)
	cmd.ExtraFiles = []*os.File{read, theirs}
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	_ = read.Close()
	_ = theirs.Close()
	link, err := supervisor.NewConn(ours, slog.New(slog.DiscardHandler))
	if err != nil {
		b.Fatal(err)
	}
	c := &checkerProcess{tb: b, pid: cmd.Process.Pid, director: link}
	b.Cleanup(func() {
		_ = cmd.Process.Signal(unix.SIGTERM)
		_ = cmd.Wait()
		_ = link.Close()
		_ = write.Close()
	})
	return c
}

// check starts the checks of targets, and discards the verdicts.
func (c *checkerProcess) check(targets []healthcheck.Target) {
	c.tb.Helper()
	c.send(targets)
	go func() {
		for range c.director.Receive() {
		}
	}()
}

func (c *checkerProcess) send(targets []healthcheck.Target) {
	c.tb.Helper()
	if err := c.director.Send(checker.KindTargets, "", checker.Targets{Targets: targets}); err != nil {
		c.tb.Fatal(err)
	}
}

// checkAndCount starts the checks of targets. The returned function receives verdicts until the
// wanted number of targets is up.
func (c *checkerProcess) checkAndCount(targets []healthcheck.Target) (awaitUp func(wanted int)) {
	c.tb.Helper()
	c.send(targets)
	up := make(map[string]bool)
	return func(wanted int) {
		c.tb.Helper()
		timeout := time.After(time.Minute)
		for len(up) != wanted {
			select {
			case m := <-c.director.Receive():
				if m.Kind != checker.KindVerdict {
					continue
				}
				var v healthcheck.Verdict
				if err := m.Decode(&v); err != nil {
					continue
				}
				if v.Status == healthcheck.Up {
					up[v.ID] = true
				} else {
					delete(up, v.ID)
				}
			case <-timeout:
				c.tb.Fatalf("%d servers are up, want %d", len(up), wanted)
			}
		}
	}
}

// targetsAt returns a target for each server of a farm.
func targetsAt(f *farm, kind string, options healthcheck.Options, every time.Duration) []healthcheck.Target {
	targets := make([]healthcheck.Target, len(f.visits))
	for i := range targets {
		at := endpointOf(i, f.port)
		targets[i] = healthcheck.Target{
			ID:      kind + " " + at.String(),
			Type:    kind,
			Options: options,
			Address: at,
			Every:   every,
			Timeout: min(every, 5*time.Second),
			Rise:    2,
			Fall:    3,
			Reset:   kind == "tcp", // completes the handshake, so that the farm sees the connection
		}
	}
	return targets
}

// observed reads the resource usage of a process from /proc.
type observed struct {
	tb  testing.TB
	pid int
}

// cpu returns the CPU time of the process, in user and kernel mode.
func (o observed) cpu() time.Duration {
	o.tb.Helper()
	// Skip the name in parentheses, which may contain spaces.
	_, rest, _ := strings.Cut(o.file("stat"), ") ")
	fields := strings.Fields(rest)
	const userField, systemField = 11, 12
	if len(fields) <= systemField {
		o.tb.Fatalf("/proc/%d/stat is short: %q", o.pid, rest)
	}
	user, _ := strconv.ParseInt(fields[userField], 10, 64)
	system, _ := strconv.ParseInt(fields[systemField], 10, 64)
	const tick = time.Second / 100 // USER_HZ is 100 on every architecture that Go supports
	return time.Duration(user+system) * tick
}

// resident returns the resident memory of the process, in bytes.
func (o observed) resident() int64 {
	o.tb.Helper()
	_, rest, _ := strings.Cut(o.file("status"), "VmRSS:")
	number := strings.Fields(rest)[0]
	kilobytes, _ := strconv.ParseInt(number, 10, 64)
	return kilobytes * 1024
}

func (o observed) descriptors() int {
	o.tb.Helper()
	open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", o.pid))
	if err != nil {
		o.tb.Fatal(err)
	}
	return len(open)
}

func (o observed) file(name string) string {
	o.tb.Helper()
	text, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(o.pid), name))
	if err != nil {
		o.tb.Fatal(err)
	}
	return string(text)
}
