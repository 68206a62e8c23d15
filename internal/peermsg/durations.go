package peermsg

import "time"

// maxDuration is the longest duration in a received message. Sums of a few such values do not overflow.
const maxDuration = 50 * 365 * 24 * time.Hour

// HasAge reports whether the field For is meaningful. A router that has never started counts from the year 1.
func (r *Router) HasAge() bool { return r.StateAgeMS > 0 && r.StateAgeMS < maxDuration.Milliseconds() }

// limitDurations makes all durations of a received message lie between zero and maxDuration. Other values come from a
// sender whose clock was set. They are no reason to ignore that sender.
func (m *Message) limitDurations() {
	limit := func(value *int64, unit time.Duration) {
		longest := int64(maxDuration / unit)
		*value = min(max(*value, 0), longest)
	}
	for i := range m.Routers {
		r := &m.Routers[i]
		if r.StateAgeMS < 0 {
			r.WasMasterMS = 0 // the end of that mastership is unknown
		}
		limit(&r.StateAgeMS, time.Millisecond)
		limit(&r.WasMasterMS, time.Millisecond)
		limit(&r.CloudMove.RetryInMS, time.Millisecond)
	}
	for i := range m.Announcements {
		limit(&m.Announcements[i].AgeMS, time.Millisecond)
	}
}
