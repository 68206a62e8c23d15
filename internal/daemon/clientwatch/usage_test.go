package clientwatch

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/doctor"
)

func TestUsedPortIsForgottenUnlessItIsClosed(t *testing.T) {
	var u usage
	began := time.Now()
	u.record(began, "edge", "5432/tcp")
	u.record(began, "edge", "8404/tcp")
	usedAfter := func(d time.Duration) []string {
		all := map[string]doctor.Ports{"edge": {Open: []string{"8404/tcp"}, Closed: []string{"5432/tcp"}}}
		u.addTo(all, began.Add(d))
		return all["edge"].Used
	}
	if got := usedAfter(usageMemory); !slices.Equal(got, []string{"5432/tcp", "8404/tcp"}) {
		t.Errorf("at first %q are used, want both ports", got)
	}
	if got := usedAfter(2 * usageMemory); !slices.Equal(got, []string{"5432/tcp"}) {
		t.Errorf("later %q are used, want the closed port", got)
	}
}
