package e2e

import (
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The change is undone in the kernel too, even if the director dies in the meantime.
func TestUnconfirmedReloadIsUndone(t *testing.T) {
	m := newMachine(t)
	m.startAsMaster()
	before := m.addresses()
	text, err := os.ReadFile(m.config)
	if err == nil {
		changed := strings.Replace(string(text), "addresses = [", `addresses = ["192.0.2.177/24", `, 1)
		err = os.WriteFile(m.config, []byte(changed), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	const change = `virtual router "edge": addresses: + 192.0.2.177/24`
	expect := func(want string, args ...string) {
		t.Helper()
		status, text := m.run(nil, append(args, "--run-dir", m.runDir)...)
		if status != exitDone || !strings.Contains(text, want) {
			t.Errorf("%v: exit status %d, %q, want %q", args, status, text, want)
		}
	}
	expect(change, "reload", "--dry-run")
	if got := m.addresses(); !slices.Equal(got, before) {
		t.Errorf("addresses after a dry run %q, were %q", got, before)
	}
	director := m.awaitPID("director")
	expect(change, "reload", "--confirm", "3s")
	if err := syscall.Kill(director, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	testenv.Await(m.t, "the previous addresses", func() bool {
		return slices.Equal(m.addresses(), before)
	})
	m.awaitMaster(func(s api.Status) bool {
		return s.Config.Until == nil && s.Config.RolledBack != nil
	})
	expect(change, "reload", "--confirm", "1h")
	m.awaitMaster(func(s api.Status) bool { return s.Config.Until != nil })
	expect("confirmed: keeping the running config", "confirm")
	expect("the file on disk is unchanged", "rollback")
	if got := m.addresses(); !slices.Equal(got, before) {
		t.Errorf("addresses after the rollback %q, want %q", got, before)
	}
}
