package cli

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestStatusPrintsWhyTheLastStartFailed(t *testing.T) {
	f := daemonFlags{runDir: t.TempDir()}
	f.recordRefusal(errors.New("haldir.toml:9:1: unknown key"))
	var out strings.Builder
	code := Run(t.Context(), "", []string{"status", "--run-dir", f.runDir}, io.Discard, &out)
	const want = "because its last start failed:\nhaldir.toml:9:1: unknown key"
	if code != exitProblem || !strings.Contains(out.String(), want) {
		t.Errorf("status %d, %q, want %q", code, out.String(), want)
	}
}

func TestOnlyAnAutomaticStartWaitsAfterARefusal(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", filepath.Join(t.TempDir(), "notify"))
	pauseByAge := map[time.Duration]time.Duration{time.Second: refusalPause, time.Minute: 0}
	for age, want := range pauseByAge {
		synctest.Test(t, func(t *testing.T) {
			c := daemonCommand{runDir: t.TempDir()}
			c.log.Logger = slog.New(slog.DiscardHandler)
			c.recordRefusal(errors.New("a typo"))
			began := time.Now()
			refusedAt := began.Add(-age)
			testenv.Must(t, os.Chtimes(c.refusalPath(), began, refusedAt))
			c.forgetRefusal(t.Context())
			if waited := time.Since(began); waited != want {
				t.Errorf("%v after a refusal, the start waits for %v, want %v", age, waited, want)
			}
			if _, err := os.Stat(c.refusalPath()); err == nil {
				t.Error("the record outlives the next start")
			}
		})
	}
}
