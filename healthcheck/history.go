package healthcheck

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const (
	// historyLimit is the number of records that are kept for a target. At most passLimit of them are passes without a
	// warning, so that failures are kept for longer.
	historyLimit = 16
	passLimit    = 4
	// outputLimit is the number of bytes that a record keeps of a script's output.
	outputLimit = 1024
)

// Record is a series of similar results of one target: they have the same outcome, reason and status.
type Record struct {
	First time.Time `json:"first"` // end of the first check
	Last  time.Time `json:"last"`  // end of the last one
	Count int       `json:"count"`
	// Passed and Failed are the outcome. Both are false if the checks could not be made.
	Passed bool   `json:"passed,omitempty"`
	Failed bool   `json:"failed,omitempty"`
	Status Status `json:"status"` // after the first check
	Reason Reason `json:"reason"`
	// Detail and Output are from the last check. Output is what a script printed.
	Detail  string `json:"detail,omitempty"`
	Output  string `json:"output,omitempty"`
	Warning bool   `json:"warning,omitempty"`
	// Longest is the longest duration of a check.
	Longest time.Duration `json:"longest"`
}

// history holds the recent records of one target, the newest last.
type history []Record

// add returns the history with one more result. A result that is like the last one only updates the last record.
func (h history) add(now time.Time, status Status, r Result, took time.Duration) history {
	next := Record{
		First:   now,
		Last:    now,
		Count:   1,
		Passed:  r.Outcome == Pass,
		Failed:  r.Outcome == Fail,
		Status:  status,
		Reason:  r.Reason,
		Detail:  r.Detail,
		Output:  r.Output,
		Warning: r.Warning,
		Longest: took,
	}
	repeatsLast := len(h) > 0 && h[len(h)-1].alike(next)
	if repeatsLast {
		last := &h[len(h)-1]
		last.Last = now
		last.Count++
		last.Detail = next.Detail
		last.Output = next.Output
		last.Longest = max(last.Longest, took)
		return h
	}
	h = append(h, next)
	if len(h) > historyLimit || h.passes() > passLimit {
		return h.dropOne()
	}
	return h
}

// passedCleanly reports whether the checks passed without a warning.
func (r Record) passedCleanly() bool { return r.Passed && !r.Warning }

// passes counts the records that passed without a warning.
func (h history) passes() int { return len(slicesx.Filter(h, Record.passedCleanly)) }

// dropOne removes the oldest record that passed without a warning, if there are at least two of these. Otherwise it
// removes the oldest record.
func (h history) dropOne() history {
	drop := 0
	if h.passes() > 1 {
		drop = slices.IndexFunc(h, Record.passedCleanly)
	}
	return slices.Delete(h, drop, drop+1)
}

func (r Record) alike(other Record) bool {
	return r.Passed == other.Passed &&
		r.Failed == other.Failed &&
		r.Status == other.Status &&
		r.Reason == other.Reason &&
		r.Warning == other.Warning
}
