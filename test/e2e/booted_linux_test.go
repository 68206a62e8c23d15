package e2e

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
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
	args := append(m.runArgs(m.config), "--uptime", "59s")
	cmd, _ := m.start(nil, args...)
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
	status := m.awaitMaster(anyStatus)
	masterSince := status.Routers[0].Since
	if took := masterSince.Sub(begun); took < time.Second {
		t.Errorf("master %v after the start, want a second at least", took)
	}
	first := pids(status)["speaker"]
	if err := syscall.Kill(first, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	restarted := m.awaitMaster(hasNewPID("speaker", first))
	second := pids(restarted)["speaker"]
	arguments, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", second))
	if err != nil || bytes.Contains(arguments, []byte("--booted")) {
		t.Errorf("the restarted speaker has the arguments %q (%v), want no --booted", arguments, err)
	}
}
