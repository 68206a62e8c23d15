package stories

import (
	"os"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestMain removes the haldir that the tests have built.
func TestMain(m *testing.M) {
	status := testenv.WatchRaces(m).Run()
	if buildFolder != "" {
		_ = os.RemoveAll(buildFolder)
	}
	os.Exit(status)
}
