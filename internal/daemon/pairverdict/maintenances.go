package pairverdict

import (
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

const (
	// returnTime is how long a healthy node may need after a maintenance, until its trackers and checks have risen.
	returnTime = 10 * time.Second
	// startTime replaces it while the node still waits for first results.
	startTime = time.Minute
)

// Maintenances finds the faults that outlast a maintenance. Those change no state, so nothing else would report them.
// It maps the name of a part to the end of its maintenance, which is zero while that lasts.
type Maintenances map[string]time.Time

// Record records the present cause of a part, which is empty if the part is well. It reports whether a fault has
// outlasted a maintenance, until the caller calls Forget.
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

// Forget forgets a maintenance that has ended, because a later state of the part has been reported.
func (m Maintenances) Forget(part string) {
	if !m[part].IsZero() {
		delete(m, part)
	}
}
