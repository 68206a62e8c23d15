package drill

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// This version can end the fault of a drill that an earlier release has started.
func TestRecordOfEarlierReleasesIsReadWhole(t *testing.T) {
	testenv.RecordingsSince(t, "0.4.0", func(t *testing.T, folder string) {
		testenv.ReadsWhole[Record](t, testenv.Recorded(t, folder, "drill.json"))
	})
}
