package track

import "time"

// Debounce filters the state of a flapping link. The status changes to down after the link was down for DownDelay, and
// to up after it was up for UpDelay. If the link is up when it is first seen, the status is Up at once. The zero value
// has no delays, and its status is Unknown.
type Debounce struct {
	UpDelay, DownDelay time.Duration
	status             Status    // the filtered state
	since              time.Time // when status last changed
	seen               Status    // the latest unfiltered state of the link
	seenAt             time.Time // when seen last changed
}

// See records the state of the link. Repeated states have no effect.
func (d *Debounce) See(now time.Time, up bool) {
	seen := Down
	if up {
		seen = Up
	}
	if seen != d.seen {
		d.seen = seen
		d.seenAt = now
	}
	d.Advance(now)
}

// Advance applies a change of the status that is due by the given time.
func (d *Debounce) Advance(now time.Time) {
	due, pending := d.Deadline()
	reached := !now.Before(due)
	if pending && reached {
		d.status = d.seen
		d.since = due
	}
}

// Deadline returns when the status will change if the link stays as it is. It returns false if no change is pending.
func (d *Debounce) Deadline() (time.Time, bool) {
	switch {
	case d.seen == d.status:
		return time.Time{}, false
	case d.seen == Down:
		return d.seenAt.Add(d.DownDelay), true
	case d.status == Unknown:
		return d.seenAt, true
	}
	return d.seenAt.Add(d.UpDelay), true
}

// Since returns the time of the last change of the status.
func (d *Debounce) Since() time.Time { return d.since }

// Status returns the filtered state of the link.
func (d *Debounce) Status() Status { return d.status }
