package simulate

import (
	"fmt"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/track"
)

// Each simulation takes time for every tracker, so their number must not grow with the trackers.
func TestEachEffectOfTrackersIsSimulatedOnce(t *testing.T) {
	p := &plan{}
	add := func(name string, weight int) {
		p.factors = append(p.factors, track.Factor{Name: name, Weight: weight, Status: track.Up})
	}
	for i := range 1000 {
		add(fmt.Sprint("required ", i), 0)
		add(fmt.Sprint("penalty ", i), -10)
		add(fmt.Sprint("bonus ", i), 10) // its failure also costs 10
		add(fmt.Sprint("twice ", i), -10)
		add(fmt.Sprint("twice ", i), -10)
	}
	add("last", -30)
	want := []string{"required 0", "penalty 0", "twice 0", "last"}
	if got := p.distinctTrackers(); !slices.Equal(got, want) {
		t.Errorf("simulated %q, want %q", got, want)
	}
}
