package pairverdict

import (
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Period is a state of the pair or of a part, together with the time when this node first saw it.
type Period struct {
	State api.PairState `json:"state"`
	Since time.Time     `json:"since"`
}

// Change is a verdict that has lasted long enough to be reported. Package verdictwatch decides when that is.
type Change struct {
	Verdict
	Since time.Time
	// Previous is the state that was reported before this one. It's zero after haldir starts, and when a new director
	// process repeats its predecessor's verdict.
	Previous Period
	// Moved is true if a failure moved a VIP around the time when the change began.
	Moved bool
	// News is set if only some parts have changed state. The pair then has the same State and Since as before.
	News *News
}

// Began returns when the change happened: c.News.Since if only parts have changed, and c.Since otherwise.
func (c Change) Began() time.Time {
	if c.News != nil {
		return c.News.Since
	}
	return c.Since
}

// Lasted returns how long the previous state lasted, or zero if there is none.
func (c Change) Lasted() time.Duration {
	if c.Previous.State == "" {
		return 0
	}
	return c.Since.Sub(c.Previous.Since)
}

// Before says how long the previous state lasted, as in "Not served for 24 s". It is empty if there is none.
func (c Change) Before() string {
	if c.Previous.State == "" {
		return ""
	}
	return fmt.Sprintf("%s for %s", c.Previous.State.Title(), phrase.Duration(c.Lasted(), phrase.InWords))
}
