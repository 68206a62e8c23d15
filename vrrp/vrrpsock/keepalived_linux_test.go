package vrrpsock_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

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
	cfg vrrp.RouterConfig
	*testenv.Process
}

// startKeepalived starts the daemon as the peer of a router with the configuration cfg, but with
// another priority.
func (h *host) startKeepalived(cfg vrrp.RouterConfig, priority uint8) *keepalived {
	h.Helper()
	conf := filepath.Join(h.TempDir(), "keepalived.conf")
	text := keepalivedConf(cfg, priority, h.has)
	if err := os.WriteFile(conf, text, 0o644); err != nil {
		h.Fatal(err)
	}
	argv := append([]string{needKeepalived(h.TB), "--log-detail"}, testenv.KeepalivedArguments(testenv.KeepalivedVRRP, conf)...)
	process := h.ns.Start(h.TB, argv...)
	return &keepalived{host: h, cfg: cfg, Process: process}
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
