package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/preflight"
)

func TestCheckProbePrintsProgressWithoutATerminal(t *testing.T) {
	var out strings.Builder
	began := time.Now()
	due := began.Add(progressInterval)
	progress := checkProgress{to: &out, printed: began}
	progress.show(preflight.Progress{All: 3, Done: 1}, began)
	progress.show(preflight.Progress{All: 3, Done: 2, Failed: 1}, due)
	progress.show(preflight.Progress{All: 3, Done: 3, Failed: 1}, due.Add(time.Millisecond))
	if got, want := out.String(), "2 of 3 checks done, 1 failed\n"; got != want {
		t.Errorf("printed %q, want %q", got, want)
	}
}
