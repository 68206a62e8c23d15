package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The program is safe when haldir loads the configuration. Later its folder becomes writable for everyone.
func TestAProgramThatHasBecomeUnsafeIsNotRun(t *testing.T) {
	testenv.Tool(t, "ip")
	m := newMachine(t)
	folder := safeFolder(t)
	program := filepath.Join(folder, "told")
	ran := filepath.Join(folder, "ran")
	script := "#!/bin/sh\n: >" + ran + "\n" // creates the file
	if err := os.WriteFile(program, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	m.appendConfig(fmt.Sprintf("[vrrp.notify]\nuser = \"root\"\nfault = [%q]\n", program))
	cmd, output := m.startDaemon()
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	m.awaitMaster(anyStatus)
	if err := os.Chmod(folder, 0o777); err != nil {
		t.Fatal(err)
	}
	m.ip("link", "set", "lan", "down")
	want := folder + ": users other than root can modify it"
	testenv.Await(m.t, "the status to report the unsafe program", func() bool {
		s, err := m.client().Status(t.Context())
		reported := err == nil && hasProblem(s, want)
		if _, err := os.Stat(ran); err == nil {
			t.Fatal("the program has run")
		}
		return reported
	})
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("haldir ended with %v: %s", err, output)
	}
}
