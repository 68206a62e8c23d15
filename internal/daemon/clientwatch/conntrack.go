package clientwatch

import (
	"time"

	"github.com/haldir-lb/haldir/internal/linux/conntrack"
)

// fullFor is how long the conntrack table still counts as full. The kernel frees many entries at once, and the table
// then fills again.
const fullFor = 15 * time.Second

// Conntrack is the state of the conntrack table.
type Conntrack struct {
	Table conntrack.Table
	Full  bool
}

// conntrackWatch follows the size of the conntrack table. The zero value is ready to use.
type conntrackWatch struct {
	full   conntrack.Table // as it was last found full
	fullAt time.Time
}

// judge returns the state of a table, and an error with a remedy if that is full or nearly so.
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
