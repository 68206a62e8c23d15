package tsc_test

import (
	"math"
	"runtime"
	"testing"

	"github.com/haldir-lb/haldir/internal/lab/tsc"
)

func TestMeasurementsAgree(t *testing.T) {
	first, ok := tsc.KHz()
	hasCounter := runtime.GOARCH == "amd64"
	if ok != hasCounter {
		t.Fatalf("KHz on %s = %v", runtime.GOARCH, ok)
	}
	if !ok {
		return
	}
	second, _ := tsc.KHz()
	if first < 500_000 || first > 10_000_000 {
		t.Errorf("KHz = %d, want between 0.5 and 10 GHz", first)
	}
	difference := float64(second-first) / float64(first)
	if math.Abs(difference) > 0.005 {
		t.Errorf("two measurements: %d and %d kHz, want a difference below 0.5 %%", first, second)
	}
}
