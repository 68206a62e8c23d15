package reload

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The recorded reload waits for a confirmation. After an upgrade, this version can still roll it back.
func TestRollbackOfEarlierReleasesIsReadWhole(t *testing.T) {
	testenv.RecordingsSince(t, "0.3.0", func(t *testing.T, folder string) {
		last, err := readLastConfig(filepath.Join(folder, InForceFile))
		testenv.Must(t, err)
		if len(last.running) != 1 || len(last.previous) != 1 || last.Until.IsZero() {
			t.Fatalf("read %+v, want a running and a previous file, and the time of the rollback", last)
		}
		recorded := testenv.Recorded(t, folder, InForceFile)
		_, rest, _ := strings.Cut(string(recorded), last.running[0].Text)
		header, previous, _ := strings.Cut(rest, "\n")
		testenv.ReadsWhole[rollbackHeader](t, []byte(header))
		if last.previous[0].Text != previous {
			t.Errorf("the previous configuration is %q, want %q", last.previous[0].Text, previous)
		}
	})
}
