package journal

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/timex"
)

// Crash returns the event for a node that died without stopping, if the events of its earlier runs show that. A node
// can't record its own death, so the event is dated when the node was last known to be alive: at its last event, or at
// the time saved, when it last wrote to the disk. start is the event of the start that follows.
func Crash(earlier []Event, saved time.Time, start Event) (crash Event, crashed bool) {
	if len(earlier) == 0 || endWithStop(earlier) {
		return Event{}, false
	}
	alive := saved
	for _, e := range slices.Backward(earlier) { // they aren't always in the order of their times
		alive = timex.Later(alive, e.At)
		if e.Kind == KindStart {
			break
		}
	}
	crash = Event{Kind: KindCrash, Subject: start.Subject, To: "died", At: alive}
	crash.Reason = "it was last known to be alive at this time"
	if alive.Before(start.At) {
		crash.Detail = "and started again " + phrase.Duration(start.At.Sub(alive), phrase.InWords) + " later"
	} else { // the clock was set back
		crash.At = start.At.Add(-time.Millisecond)
		crash.Reason = "when is unknown, because the clock was set back"
	}
	return crash, true
}

// endWithStop reports whether the last run in the events was stopped in good order.
func endWithStop(events []Event) bool {
	for _, e := range slices.Backward(events) {
		if e.Kind == KindStart || e.Kind == KindStop {
			return e.Kind == KindStop
		}
	}
	// If a thousand virtual routers stop, their transitions push the stop itself out of memory.
	return slices.ContainsFunc(events, func(e Event) bool { return e.Role == "stopped" })
}
