package doctor

import (
	"flag"
	"io"
	"os"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// idleVariable makes this binary wait for the end of its input.
const idleVariable = "HALDIR_TEST_IDLE"

func TestMain(m *testing.M) {
	if want := os.Getenv(lookVariable); want != "" {
		os.Exit(lookForParent(want))
	}
	if os.Getenv(idleVariable) != "" {
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}
	// The tests of the segment mostly wait, so more of them than processors can run in parallel.
	flag.Parse()
	if err := flag.Set("test.parallel", "16"); err != nil {
		panic(err)
	}
	os.Exit(testenv.Main(m))
}
