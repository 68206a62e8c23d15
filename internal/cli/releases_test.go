package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// After an upgrade of the package, the status still shows why the earlier release did not start.
func TestRefusalOfEarlierReleasesIsPrinted(t *testing.T) {
	testenv.RecordingsSince(t, "0.5.0", func(t *testing.T, folder string) {
		recorded := testenv.Recorded(t, folder, "refused")
		want := strings.TrimSpace(string(recorded))
		var out strings.Builder
		code := Run(t.Context(), "", []string{"status", "--run-dir", folder}, io.Discard, &out)
		if code != exitProblem || !strings.Contains(out.String(), want) {
			t.Errorf("status %d, %q, want %q", code, out.String(), want)
		}
	})
}
