// Package render turns the results of commands into text, and defines the JSON of those that have no type elsewhere. It
// reads nothing, not even the clock.
package render

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/condition"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Paint adapts text to a terminal. The zero value leaves it plain, as for a pipe.
type Paint struct {
	Colour bool
	// Width is the number of columns that a table has to fit in, or 0 for no limit.
	Width int
}

// noColour leaves text plain.
var noColour Paint

// The ANSI codes of colors and styles.
const (
	ansiBold    = "1"
	ansiFaint   = "2"
	ansiBoldRed = "31;1"
	ansiGreen   = "32"
	ansiYellow  = "33"
)

// with returns the text in the style of an ANSI code, if colors are on.
func (p Paint) with(code, text string) string {
	if !p.Colour || text == "" {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

func (p Paint) good(text string) string { return p.with(ansiGreen, text) }

func (p Paint) bad(text string) string { return p.with(ansiBoldRed, text) }

func (p Paint) warning(text string) string { return p.with(ansiYellow, text) }

func (p Paint) head(text string) string { return p.with(ansiBold, text) }

func (p Paint) faint(text string) string { return p.with(ansiFaint, text) }

func (p Paint) badf(format string, args ...any) string { return p.bad(fmt.Sprintf(format, args...)) }

func (p Paint) faintf(format string, args ...any) string {
	return p.faint(fmt.Sprintf(format, args...))
}

// health returns the text in the color of a health status: green, yellow or red.
func (p Paint) health(health api.Health, text string) string {
	switch health {
	case api.HealthUp:
		return p.good(text)
	case api.HealthDown:
		return p.bad(text)
	}
	return p.warning(text)
}

// condition colors text by a node's health. Of the healthy nodes, only one that holds the VIPs is green.
func (p Paint) condition(c condition.Condition, text string) string {
	switch {
	case c.Level == condition.Failed:
		return p.bad(text)
	case c.Level == condition.Degraded:
		return p.warning(text)
	case c.Active():
		return p.good(text)
	}
	return text
}

// describeFact returns one of three texts, depending on whether the fact is true, false or nil (unknown).
func describeFact(fact *bool, yes, no, unknown string) string {
	switch {
	case fact == nil:
		return unknown
	case *fact:
		return yes
	}
	return no
}

// PrintLines prints each of the lines after a prefix, except for empty ones.
func PrintLines(w io.Writer, prefix string, lines ...string) {
	for _, line := range lines {
		if line != "" {
			fmt.Fprintln(w, prefix+line)
		}
	}
}

// Age returns how long ago a time was.
func Age(then, now time.Time) string { return cmp.Or(elapsed(then, now), "an unknown time") }

// elapsed returns the time between two moments, or an empty string if one of them is not set.
func elapsed(from, to time.Time) string {
	if from.IsZero() || to.IsZero() {
		return ""
	}
	return phrase.Duration(to.Sub(from), phrase.TwoUnits)
}

// inTwoUnits formats a duration of the API with at most two units.
func inTwoUnits(d api.Milliseconds) string { return phrase.Duration(d.Duration(), phrase.TwoUnits) }

// briefAge returns how long ago a time was, in a form that fits a table.
func briefAge(then, now time.Time) string {
	if then.IsZero() {
		return "-"
	}
	return phrase.Duration(now.Sub(then), phrase.OneUnit)
}

// PrintJSON prints v as indented JSON.
func PrintJSON(w io.Writer, v any) error {
	encoder := json.NewEncoder(Raw(w))
	encoder.SetIndent("", "  ")
	return encoder.Encode(v)
}

// Error formats an error as one line.
func Error(err error, p Paint) string { return p.bad(err.Error()) + "\n" }
