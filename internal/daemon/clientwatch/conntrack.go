package clientwatch

import (
	"cmp"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/conntrack"
)

// fullFor is how long we keep reporting the conntrack table as full after we last saw it full. The kernel frees many
// entries at once, and the table then fills up again.
const fullFor = 15 * time.Second

// Conntrack describes how full this host's conntrack table is.
type Conntrack struct {
	Table conntrack.Table
	Full  bool // the table is full, or was within the last fullFor
	// DroppingSince is when the kernel began to drop new connections for lack of room, or zero if it hasn't dropped any
	// within the last fullFor. A full table isn't enough for that, because the kernel first evicts the entries of
	// connections that never got going, such as those of a scan.
	DroppingSince time.Time
}

// conntrackWatch remembers when the conntrack table was last full. The zero value is ready to use.
type conntrackWatch struct {
	full   conntrack.Table // the table as it was at fullAt
	fullAt time.Time
	// drops is the kernel's counter of dropped packets, if counted is set.
	drops   uint32
	counted bool
	// firstDrop and lastDrop are when we first and last saw the counter grow, in the current run of drops.
	firstDrop, lastDrop time.Time
}

// judge takes a new reading of the conntrack table and returns its state, plus an error with a remedy if it's full or
// nearly full. A table keeps counting as full for fullFor, unless its limit is changed. drops is
// conntrack.Drops outside tests.
func (w *conntrackWatch) judge(now time.Time, t conntrack.Table, drops func() (uint32, error)) (Conntrack, error) {
	if t.Full() != nil {
		w.full = t
		w.fullAt = now
	}
	if now.Sub(w.fullAt) < fullFor && t.Limit == w.full.Limit {
		return Conntrack{Table: t, Full: true, DroppingSince: w.droppingSince(now, drops)}, w.full.Full()
	}
	*w = conntrackWatch{}
	return Conntrack{Table: t}, t.NearlyFull()
}

// droppingSince returns Conntrack.DroppingSince for a full table. If the counter can't be read, it assumes that the
// kernel drops connections once the table has been full for two readings.
func (w *conntrackWatch) droppingSince(now time.Time, drops func() (uint32, error)) time.Time {
	if now.Sub(w.lastDrop) >= fullFor {
		w.firstDrop = time.Time{}
	}
	count, err := drops()
	if w.counted && (err != nil || count != w.drops) {
		w.firstDrop = cmp.Or(w.firstDrop, now)
		w.lastDrop = now
	}
	w.drops, w.counted = count, true
	return w.firstDrop
}

// judgeConntrack returns what a full conntrack table means for a block's clients. It's an outage if the kernel drops
// new connections, unless clients get through anyway, as they do if a rule exempts them from tracking. completed is
// when a connection to one of the block's services last completed.
func (in Inputs) judgeConntrack(completed time.Time) Finding {
	since := in.Conntrack.DroppingSince
	getThrough := completed.Sub(since) > alarmDelay && in.Now.Sub(completed) < fullFor
	if since.IsZero() || getThrough {
		return Finding{Doubt: "whether new clients get answers: the conntrack table is full"}
	}
	return Finding{Outage: "the kernel drops new connections"}
}
