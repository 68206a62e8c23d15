package linger

import (
	"time"

	"github.com/haldir-lb/haldir/internal/util/timex"
)

// generationTime is how long one generation of the kernel's record of connections lasts. That's longer than any
// handshake takes, so a connection is open or gone by the time its generation is dropped.
const generationTime = time.Minute

// Record says which generation of its record of connections the kernel is filling, and until when; see
// relay.Relay.Generation.
type Record struct {
	Generation int       `json:"generation,omitempty"`
	Until      time.Time `json:"until"`
}

// renewRecord gives all relays the current Record, and starts its next generation when that's due.
func (step *Step) renewRecord(before Addresses, now time.Time) {
	var record Record
	for _, a := range before {
		if a.relays() {
			record = a.Relay.Record
		}
	}
	if record.Until.IsZero() {
		record.Until = now.Add(generationTime)
	} else if timex.Reached(record.Until, now) {
		record = Record{Generation: record.Generation + 1, Until: now.Add(generationTime)}
	}
	for i := range step.Host.Relays {
		r := &step.Host.Relays[i]
		r.Generation = record.Generation
		a := step.Addresses[r.Address]
		a.Relay.Record = record
		step.Addresses[r.Address] = a
		step.Next = timex.Earlier(step.Next, record.Until)
	}
}

// Settled reports whether every linger and relay is over a minute old. A relay that doesn't work has shown by then, and
// nobody is waiting for the end to the second, so the kernel's counters can be read less often.
func (all Addresses) Settled(now time.Time) bool {
	for _, a := range all {
		newLinger := a.lingers() && now.Sub(a.Linger.Since) < generationTime
		newRelay := a.relays() && a.Relay.Record.Generation == 0
		if newLinger || newRelay {
			return false
		}
	}
	return true
}
