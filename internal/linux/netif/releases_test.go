package netif

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// After an upgrade, this version restores the sysctls that an earlier release has changed.
func TestSysctlRecordsOfEarlierReleasesAreReadWhole(t *testing.T) {
	testenv.Recordings(t, func(t *testing.T, folder string) {
		data, err := os.ReadFile(filepath.Join(folder, "sysctls.json"))
		testenv.Must(t, err)
		testenv.ReadsWhole[undoRecord](t, data)
		testenv.Contains(t, data, fmt.Appendf(nil, `{"version": %d}`, recordVersion))
	})
}
