package vrrpsock_test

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
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// needKeepalived returns the daemon's path. Tests with keepalived are long.
func needKeepalived(tb testing.TB) string {
	tb.Helper()
	testenv.Long(tb)
	return testenv.Program(tb, "keepalived", "keepalived")
}

// keepalived is a running daemon, VRRP only.
type keepalived struct {
	*host
	cfg  vrrp.RouterConfig
	cmd  *exec.Cmd
	dir  string
	mu   sync.Mutex // guards log
	log  bytes.Buffer
	done chan struct{}
}

func (k *keepalived) Write(b []byte) (int, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.log.Write(b)
}

func (k *keepalived) logText() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.log.String()
}

// startKeepalived starts the daemon as the peer of a router with the configuration cfg, but with
// another priority.
func (h *host) startKeepalived(cfg vrrp.RouterConfig, priority uint8) *keepalived {
	h.Helper()
	k := &keepalived{host: h, cfg: cfg, dir: h.TempDir(), done: make(chan struct{})}
	conf := filepath.Join(k.dir, "keepalived.conf")
	text := keepalivedConf(cfg, priority, h.has)
	if err := os.WriteFile(conf, text, 0o644); err != nil {
		h.Fatal(err)
	}
	program := needKeepalived(h.TB)
	k.cmd = exec.Command(program,
		"-n", "-l", "-P", "-D", // in the foreground, log to the console, only VRRP, log details
		"-f", conf,
		"-p", filepath.Join(k.dir, "pid"),
		"-r", filepath.Join(k.dir, "vrrp.pid"),
	)
	k.cmd.Stdout, k.cmd.Stderr = k, k
	var err error
	h.ns.Do(h.TB, func() { err = k.cmd.Start() })
	if err != nil {
		h.Fatal(err)
	}
	go func() {
		_ = k.cmd.Wait() // it ends by a signal
		close(k.done)
	}()
	h.Cleanup(func() {
		k.terminate()
		if h.Failed() {
			h.Logf("keepalived's log:\n%s", k.logText())
		}
	})
	return k
}

// terminate stops it cleanly, so that it sends an advert of priority 0.
func (k *keepalived) terminate() {
	k.Helper()
	_ = k.cmd.Process.Signal(syscall.SIGTERM) // it may have ended
	k.awaitExit()
}

// kill ends it without a last advert. It stops the parent first, which would otherwise
// notify its child or restart it.
func (k *keepalived) kill() {
	k.Helper()
	text, err := os.ReadFile(filepath.Join(k.dir, "vrrp.pid"))
	if err != nil {
		k.Fatal(err)
	}
	child, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || child <= 1 {
		k.Fatalf("process id in %q: %v", text, err)
	}
	k.must(k.cmd.Process.Signal(syscall.SIGSTOP))
	k.must(syscall.Kill(child, syscall.SIGKILL))
	k.must(k.cmd.Process.Kill())
	k.awaitExit()
}

func (k *keepalived) awaitExit() {
	k.Helper()
	select {
	case <-k.done:
	case <-time.After(testenv.Patience):
		k.Fatal("keepalived does not end")
	}
}

// awaitRole waits until keepalived holds the virtual address, or does not.
func (k *keepalived) awaitRole(role vrrp.State) {
	k.Helper()
	what := fmt.Sprintf("keepalived to be %v", role)
	testenv.Await(k.TB, what, func() bool {
		holdsAddress := k.has(k.cfg.Addresses[0])
		return holdsAddress == role.Holds()
	})
}
