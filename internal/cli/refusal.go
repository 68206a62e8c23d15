package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// refusalFile is the file in the run directory that says why the last start was refused.
	refusalFile = "refused"
	// restartDelay is more than RestartSec of haldir.service. A start within that time after a refusal is automatic.
	restartDelay = 3 * time.Second
	// refusalPause is how long such a start waits. RestartSec cannot be that long, because it also applies to a crash.
	refusalPause = 15 * time.Second
)

func (f *daemonFlags) refusalPath() string { return filepath.Join(f.runDir, refusalFile) }

// recordRefusal keeps the reason for a refused start, for haldir status.
func (f *daemonFlags) recordRefusal(reason error) {
	_ = statefile.Replace(f.refusalPath(), []byte(reason.Error())) // the log has the reason too
}

// explainRefusal returns the error that haldir does not run, with the reason if its last start was refused.
func (f *daemonFlags) explainRefusal(notRunning error) error {
	reason, err := os.ReadFile(f.refusalPath())
	if err != nil {
		return explainNotRunning(notRunning)
	}
	return fmt.Errorf("%w, because its last start failed:\n%s", notRunning, strings.TrimSpace(string(reason)))
}

// forgetRefusal removes the record of a refused start. If systemd repeats that start at once, it first waits.
func (c *daemonCommand) forgetRefusal(ctx context.Context) {
	info, err := os.Stat(c.refusalPath())
	if err != nil {
		return
	}
	underSystemd := os.Getenv("NOTIFY_SOCKET") != ""
	age := time.Since(info.ModTime()).Abs()
	if underSystemd && age < restartDelay {
		reason, _ := os.ReadFile(c.refusalPath())
		state := "STATUS=waiting after a failed start: " + oneLine(string(reason))
		daemon.NotifySystemd(c.log.Logger, state)
		_ = syncx.Sleep(ctx, refusalPause)
	}
	_ = os.Remove(c.refusalPath()) // the next refusal replaces it
}
