package main

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

// vrrpSockets returns the number of VRRP sockets of all processes.
func (m *machine) vrrpSockets() int {
	m.t.Helper()
	var sockets []byte
	var err error
	m.ns.Do(m.t, func() { sockets, err = os.ReadFile("/proc/thread-self/net/raw") })
	if err != nil {
		m.t.Error(err)
	}
	return strings.Count(string(sockets), ":0070 ") // protocol 112
}

// After a boot, the first speaker waits until the switches forward. A restarted speaker does not.
func TestFirstSpeakerOfABootedHostWaitsForItsLinks(t *testing.T) {
	m := newMachine(t)
	begun := time.Now()
	cmd, _ := m.start(nil, append(m.runArgs(m.config), "--uptime", "59s")...)
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
	status := m.master(whatever)
	if took := status.Routers[0].Since.Sub(begun); took < time.Second {
		t.Errorf("master %v after the start, want a second at least", took)
	}
	first := pids(status)["speaker"]
	if err := syscall.Kill(first, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	restarted := m.master(func(s api.Status) bool {
		speaker := pids(s)["speaker"]
		return speaker != first && speaker != 0
	})
	second := pids(restarted)["speaker"]
	arguments, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", second))
	if err != nil || bytes.Contains(arguments, []byte("--booted")) {
		t.Errorf("the restarted speaker has the arguments %q (%v), want no --booted", arguments, err)
	}
}
