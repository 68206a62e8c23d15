package pairverdict

import (
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Period is a state, and when this node first found it.
type Period struct {
	State api.PairState `json:"state"`
	Since time.Time     `json:"since"`
}

// Change is a verdict that has lasted long enough to be reported.
type Change struct {
	Verdict
	Since time.Time
	// Previous is zero after a start, and if a new director process repeats the verdict of the last one.
	Previous Period
	// Moved is true if a failure has moved an address when the change began.
	Moved bool
	// News is set if only parts have changed. The pair then has the same State and Since as before.
	News *News
}

// Began returns when the change happened.
func (c Change) Began() time.Time {
	if c.News != nil {
		return c.News.Since
	}
	return c.Since
}

// Before says how long the previous state lasted, as in "Not served for 24 s". It is empty if there is none.
func (c Change) Before() string {
	if c.Previous.State == "" {
		return ""
	}
	lasted := c.Since.Sub(c.Previous.Since)
	return fmt.Sprintf("%s for %s", linePrefixes[c.Previous.State], phrase.Duration(lasted, phrase.InWords))
}
