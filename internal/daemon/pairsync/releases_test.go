package pairsync

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// After an upgrade, this version still knows the partner, also while that node is away.
func TestAcquaintancesOfEarlierReleasesAreReadWhole(t *testing.T) {
	testenv.RecordingsSince(t, "0.4.0", func(t *testing.T, folder string) {
		recorded := testenv.Recorded(t, folder, "partners.json")
		testenv.ReadsWhole[map[string]partnerInfo](t, recorded)
	})
}
