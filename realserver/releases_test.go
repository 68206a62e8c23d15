package realserver

import (
	"fmt"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// After an upgrade, this version reports the state of a running Keeper, and restores the tunnels.
func TestRecordsOfEarlierReleasesAreReadWhole(t *testing.T) {
	testenv.RecordingsSince(t, "0.3.0", func(t *testing.T, folder string) {
		status := testenv.Recorded(t, folder, keeperRecord)
		testenv.ReadsWhole[Record](t, status)
		tunnels := testenv.Recorded(t, folder, tunnelRecord)
		testenv.ReadsWhole[tunnelUndo](t, tunnels)
		currentVersion := fmt.Appendf(nil, `{"version": %d}`, tunnelUndoVersion)
		testenv.Contains(t, tunnels, currentVersion)
	})
}
