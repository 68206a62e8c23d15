package guest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestLeakingScriptsKillOnlyThemselves lets a tracker, a check and a notify script each use up all memory, under the
// real systemd with the shipped unit and its sandbox. It boots its own VM to keep the OOM killer away from other tests.
func TestLeakingScriptsKillOnlyThemselves(t *testing.T) {
	needGuest(t)
	systemd := testenv.Program(t, "systemd", "/lib/systemd/systemd")
	var stdout, stderr strings.Builder
	o := guest.Options{
		Args:   []string{"bash", "/oom.sh"},
		Stdout: &stdout,
		Stderr: &stderr,
		Files: guest.Files{
			"/oom.sh":          "testdata/oom.sh",
			"/units":           testenv.Path(t, "etc/systemd"),
			"/usr/sbin/haldir": testenv.Haldir(t),
		},
		Memory:           400,
		CPUs:             1,
		CoarseTimers:     true,
		InstructionClock: true,
		Timeout:          10 * time.Minute,
	}
	programs := []string{
		systemd, "/bin/sh", "bash", "cat", "chmod", "cp", "dmesg", "grep", "ip", "mkdir", "mount", "nsenter", "rm", "sed",
		"sleep", "systemctl", "tail", "touch", "tr", "unshare",
	}
	for _, name := range programs {
		testenv.Must(t, o.Files.AddProgram(name))
	}
	// Since version 255, systemd starts services through a helper.
	if executor, err := testenv.FindProgram("/lib/systemd/systemd-executor"); err == nil {
		testenv.Must(t, o.Files.AddProgram(executor))
	}
	_, err := guest.Run(t.Context(), o)
	testenv.Must(t, err)
	const want = "tracker: tail \ncheck: tail \nhook: tail \n" // the victims of the OOM killer
	if stdout.String() != want {
		t.Errorf("got\n%s%s\nwant\n%s", &stdout, &stderr, want)
	}
}
