package netif

import (
	"fmt"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// After an upgrade, this version restores the sysctls that an earlier release has changed.
func TestSysctlRecordsOfEarlierReleasesAreReadWhole(t *testing.T) {
	read := func(name string) func(*testing.T, string) {
		return func(t *testing.T, folder string) {
			data := testenv.Recorded(t, folder, name)
			testenv.ReadsWhole[undoRecord](t, data)
			testenv.Contains(t, data, fmt.Appendf(nil, `{"version": %d}`, recordVersion))
		}
	}
	testenv.Recordings(t, read("sysctls.json"))
	testenv.RecordingsSince(t, "0.3.0", read("realserver-sysctls.json"))
}
