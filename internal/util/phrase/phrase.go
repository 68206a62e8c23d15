// Package phrase builds the parts of sentences: counts, lists, durations and optional clauses.
package phrase

import (
	"fmt"
	"slices"
	"strings"
)

// IfSet formats an optional part of a text. It returns an empty string for the zero value.
func IfSet[T comparable](format string, value T) string {
	var zero T
	if value == zero {
		return ""
	}
	return fmt.Sprintf(format, value)
}

// InParentheses returns the text in parentheses after a space. An empty text stays empty.
func InParentheses(text string) string { return IfSet(" (%s)", text) }

// Join joins the notes that are not empty.
func Join(notes ...string) string {
	notes = slices.DeleteFunc(notes, func(note string) bool { return note == "" })
	return strings.Join(notes, ", ")
}

// Count returns a number with its noun, such as "2 errors".
func Count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// Times returns how often something happened, such as "once".
func Times(n int) string {
	switch n {
	case 0:
		return "never"
	case 1:
		return "once"
	}
	return fmt.Sprintf("%d times", n)
}
