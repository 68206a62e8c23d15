package probe

import (
	"os"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestMain runs everything in a network namespace of its own.
func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }
