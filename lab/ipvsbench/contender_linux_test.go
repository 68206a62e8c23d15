package ipvsbench

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// contender is a running daemon.
type contender struct {
	pid    int
	config string                   // path of its configuration
	text   func(special int) string // the configuration with a special weight
	socket string                   // of the API; empty for keepalived
	end    func()                   // stops the daemon, so that it does not disturb the next one
}

// launch starts a program in a namespace. It runs until end is called or the benchmark ends.
func launch(b *testing.B, ns *testenv.Netns, program string, args ...string) (pid int, end func()) {
	b.Helper()
	cmd := exec.Command(program, args...)
	log, err := os.Create(filepath.Join(b.TempDir(), "log"))
	if err != nil {
		b.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = log, log
	ns.Do(b, func() { err = cmd.Start() })
	if err != nil {
		b.Fatal(err)
	}
	end = sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
		text, err := os.ReadFile(log.Name())
		if err == nil && b.Failed() {
			tailStart := max(len(text)-4000, 0)
			b.Logf("the end of the log of %s:\n%s", program, text[tailStart:])
		}
		_ = log.Close()
	})
	b.Cleanup(end)
	return cmd.Process.Pid, end
}

func startHaldir(b *testing.B, ns *testenv.Netns, size bulk) contender {
	return startHaldirWith(b, ns, func(special int) string { return size.haldirConfig(special, "always") })
}

func startHaldirWith(b *testing.B, ns *testenv.Netns, text func(special int) string) contender {
	b.Helper()
	binary := os.Getenv("HALDIR_BINARY")
	if binary == "" {
		b.Fatal("HALDIR_BINARY is not set: make bench-ipvs sets it")
	}
	dir := b.TempDir()
	c := contender{
		config: filepath.Join(dir, "haldir.toml"),
		text:   text,
		socket: filepath.Join(dir, "run", api.SocketName),
	}
	if err := os.WriteFile(c.config, []byte(text(10)), 0o600); err != nil {
		b.Fatal(err)
	}
	c.pid, c.end = launch(b, ns, binary, "run", "-c", c.config, "--node", "lvs1",
		"--run-dir", filepath.Join(dir, "run"), "--state-dir", filepath.Join(dir, "state"))
	return c
}

func startKeepalived(b *testing.B, ns *testenv.Netns, size bulk) contender {
	b.Helper()
	program, err := exec.LookPath("keepalived")
	if err != nil {
		b.Fatal(err)
	}
	dir := b.TempDir()
	c := contender{config: filepath.Join(dir, "keepalived.conf"), text: size.keepalivedConfig}
	if err := os.WriteFile(c.config, []byte(size.keepalivedConfig(10)), 0o600); err != nil {
		b.Fatal(err)
	}
	args := testenv.KeepalivedArguments(testenv.KeepalivedChecker, c.config)
	c.pid, c.end = launch(b, ns, program, args...)
	return c
}

// memory returns the proportional set size of the daemon and its child processes, in KiB.
func (c contender) memory(b *testing.B) int {
	b.Helper()
	parents := readParents(b)
	sum := 0
	for pid := range parents {
		for ancestor := pid; ancestor > 1; ancestor = parents[ancestor] {
			if ancestor == c.pid {
				sum += pss(pid)
				break
			}
		}
	}
	return sum
}

// readParents returns the parent of each process.
func readParents(b *testing.B) map[int]int {
	b.Helper()
	parents := map[int]int{}
	entries, err := os.ReadDir("/proc")
	if err != nil {
		b.Fatal(err)
	}
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		stat, err := os.ReadFile(filepath.Join("/proc", e.Name(), "stat"))
		if err != nil {
			continue
		}
		// The state and the parent follow the name, which is in parentheses.
		afterName := bytes.LastIndexByte(stat, ')') + 1
		fields := strings.Fields(string(stat[afterName:]))
		parents[pid], _ = strconv.Atoi(fields[1])
	}
	return parents
}

// pss returns the proportional set size of a process in KiB, or zero if the process has ended.
func pss(pid int) int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) > 1 && fields[0] == "Pss:" {
			kib, _ := strconv.Atoi(fields[1])
			return kib
		}
	}
	return 0
}
