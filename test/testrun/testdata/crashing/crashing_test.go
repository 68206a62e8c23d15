// Package crashing crashes in its first run, before it reaches a long simulation that always fails.
package crashing

import (
	"os"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestCrashesOnce(*testing.T) {
	if os.Mkdir(os.Getenv("STORY_MARK"), 0o700) == nil {
		panic("the first time")
	}
}

func TestSimulationFails(t *testing.T) {
	testenv.Simulation(t)
	t.Error("always")
}
