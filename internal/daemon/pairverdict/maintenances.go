package pairverdict

import (
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

const (
	// returnTime is how long a healthy node may need after maintenance for its trackers and health checks to come up.
	returnTime = 10 * time.Second
	// startTime applies instead of returnTime while the cause is api.CauseStarting, as when the node is still waiting
	// for its first check results.
	startTime = time.Minute
)

// Maintenances detects faults that remain after maintenance has ended. Maintenance and a fault both show as "not
// redundant", so there's no change of state that would get such a fault reported. It maps a part's name to the time
// when its maintenance ended, or to zero while it's still in maintenance.
type Maintenances map[string]time.Time

// Record notes a part's current cause, which is empty if the part is OK. ended is when the part's maintenance ended,
// and outlasted is true if the part still has a fault although it has had time to recover. Record keeps reporting such
// a fault until Forget is called.
func (m Maintenances) Record(part string, cause api.Cause, now time.Time) (ended time.Time, outlasted bool) {
	ended, known := m[part]
	switch {
	case cause == api.CauseMaintenance:
		m[part] = time.Time{}
	case !known:
	case ended.IsZero():
		m[part] = now
	case cause == api.CauseStarting:
		outlasted = now.Sub(ended) >= startTime
	case cause != "":
		outlasted = now.Sub(ended) >= returnTime
	}
	return ended, outlasted
}

// Forget drops the record of a part's maintenance, unless that's still going on. Call it once a later state of the part
// has been reported.
func (m Maintenances) Forget(part string) {
	if !m[part].IsZero() {
		delete(m, part)
	}
}
