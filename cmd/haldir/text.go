package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// paint adds colours to text. The value false leaves text plain.
type paint bool

func (p paint) with(code, text string) string {
	if !p || text == "" {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

func (p paint) good(text string) string   { return p.with("32", text) }
func (p paint) bad(text string) string    { return p.with("31;1", text) }
func (p paint) middle(text string) string { return p.with("33", text) }
func (p paint) head(text string) string   { return p.with("1", text) }
func (p paint) faint(text string) string  { return p.with("2", text) }

// health returns the text in the colour of a health status: green, yellow or red.
func (p paint) health(health, text string) string {
	switch health {
	case "up":
		return p.good(text)
	case "down":
		return p.bad(text)
	}
	return p.middle(text)
}

// ifSet formats an optional part of a text. It returns an empty string for the zero value.
func ifSet[T comparable](format string, value T) string {
	var zero T
	if value == zero {
		return ""
	}
	return fmt.Sprintf(format, value)
}

// inParentheses returns the text in parentheses after a space. An empty text stays empty.
func inParentheses(text string) string { return ifSet(" (%s)", text) }

// listed joins the notes that are not empty.
func listed(notes ...string) string {
	return strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), ", ")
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

// printLines prints each of the lines after a prefix, except for empty ones.
func printLines(w io.Writer, prefix string, lines ...string) {
	for _, line := range lines {
		if line != "" {
			fmt.Fprintln(w, prefix+line)
		}
	}
}

func count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

func times(n int) string {
	switch n {
	case 0:
		return "never"
	case 1:
		return "once"
	}
	return fmt.Sprintf("%d times", n)
}

// age returns how long ago a time was.
func age(then, now time.Time) string { return cmp.Or(elapsed(then, now), "an unknown time") }

// elapsed returns the time between two moments, or an empty string if one of them is not set.
func elapsed(from, to time.Time) string {
	if from.IsZero() || to.IsZero() {
		return ""
	}
	return short(to.Sub(from))
}

// short formats a duration with about two significant units.
func short(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < 0:
		return "0s"
	case d < time.Second:
		return d.Truncate(time.Millisecond).String()
	case d < time.Minute:
		return d.Truncate(100 * time.Millisecond).String()
	case d < day:
		return safetext.Duration(d.Truncate(time.Second))
	}
	return fmt.Sprintf("%dd%dh", d/day, d%day/time.Hour)
}
