package clientwatch

import (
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
}

// conntrackWatch remembers when the conntrack table was last full. The zero value is ready to use.
type conntrackWatch struct {
	full   conntrack.Table // the table as it was at fullAt
	fullAt time.Time
}

// judge takes a new reading of the conntrack table and returns its state, plus an error with a remedy if it's full or
// nearly full. A table keeps counting as full for fullFor, unless its limit is changed.
func (w *conntrackWatch) judge(now time.Time, t conntrack.Table) (Conntrack, error) {
	if t.Full() != nil {
		w.full = t
		w.fullAt = now
	}
	if now.Sub(w.fullAt) < fullFor && t.Limit == w.full.Limit {
		return Conntrack{Table: t, Full: true}, w.full.Full()
	}
	return Conntrack{Table: t}, t.NearlyFull()
}
