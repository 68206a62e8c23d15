package peer

import (
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// maxDuration is the longest duration in a received message. Sums of a few such values do not overflow.
const maxDuration = 50 * 365 * 24 * time.Hour

// limitDurations makes all durations of a received message lie between zero and maxDuration. Other values come from a
// sender whose clock was set. They are no reason to ignore that sender.
func (m *Message) limitDurations() {
	limit := func(value *int64, unit time.Duration) {
		longest := int64(maxDuration / unit)
		*value = min(max(*value, 0), longest)
	}
	for i := range m.Routers {
		r := &m.Routers[i]
		if r.For < 0 {
			r.Led = 0 // the end of that mastership is unknown
		}
		neverStarted := r.State == vrrp.Init.String() && r.For > maxDuration.Milliseconds()
		if neverStarted {
			r.For = 0 // its state has no beginning
		}
		limit(&r.For, time.Millisecond)
		limit(&r.Led, time.Millisecond)
		limit(&r.Move.Again, time.Millisecond)
	}
	for i := range m.Heard {
		limit(&m.Heard[i].Ago, time.Millisecond)
	}
	for i := range m.Events {
		limit(&m.Events[i].Ago, time.Microsecond)
	}
}
