package lab

import (
	"os"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestMain also runs the helper process of a test, which starts it from this binary.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == killedLab {
		os.Exit(waitToBeKilled())
	}
	os.Exit(testenv.WatchRaces(m).Run())
}
