package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestUpgradeThatFailsAtTheLastStepCanBeRepeated(t *testing.T) {
	testenv.Long(t)
	m := newMachine(t)
	folder := t.TempDir()
	program := filepath.Join(folder, "haldir")
	copied := filepath.Join(folder, "copy")
	install(t, program)
	install(t, copied)
	cmd, output := m.command(nil, m.runArgs(m.config)...)
	cmd.Path = program
	cmd.Args[0] = program
	m.ns.Do(t, func() {
		if err := cmd.Start(); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil {
			t.Errorf("at the end: %v: %s", err, output)
		}
	})
	m.awaitMaster(anyStatus)

	// The new checker deletes the program, before the supervisor becomes the new program.
	vanishing := fmt.Sprintf(`#!/bin/sh
[ $1 != internal-checker ] || rm %s
exec %s "$@"
`, program, copied)
	_ = os.Remove(program)
	if err := os.WriteFile(program, []byte(vanishing), 0o755); err != nil {
		t.Fatal(err)
	}
	status, text := m.run(nil, "upgrade", "--run-dir", m.runDir)
	if status != exitProblem || !strings.Contains(text, "becoming the new program") {
		t.Errorf("upgrade to a program that disappears: exit status %d, %s", status, text)
	}

	install(t, program)
	m.awaitMaster(func(s api.Status) bool { return s.UpgradeProblem != "" })
	status, text = m.run(nil, "upgrade", "--run-dir", m.runDir)
	if status != exitDone {
		t.Errorf("upgrade to the same program: exit status %d, %s", status, text)
	}
}
