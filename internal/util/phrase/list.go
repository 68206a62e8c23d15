package phrase

import (
	"slices"
	"strings"
)

// More returns the end of a list that omits n items, such as "and 3 more". It is empty if nothing is omitted.
func More(n int) string { return IfSet("and %d more", max(0, n)) }

// Abridge returns up to limit items. If it omits any, it appends one that counts them.
func Abridge(items []string, limit int) []string {
	if len(items) <= limit {
		return items
	}
	shown := slices.Clone(items[:limit])
	omitted := len(items) - limit
	return append(shown, More(omitted))
}

// List joins up to limit items, and counts the others: "a, b and 3 more".
func List(items []string, limit int) string {
	if len(items) <= limit {
		return strings.Join(items, ", ")
	}
	shown := strings.Join(items[:limit], ", ")
	omitted := len(items) - limit
	return shown + " " + More(omitted)
}
