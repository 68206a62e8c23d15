package phrase

import (
	"slices"
	"strings"
)

// More returns the end of a list that omits n items, such as "and 3 more". It is empty if nothing is omitted.
func More(n int) string { return IfSet("and %d more", max(0, n)) }

// Abridge returns the first items, followed by one that counts the others.
func Abridge(items []string, most int) []string {
	if len(items) <= most {
		return items
	}
	return append(slices.Clone(items[:most]), More(len(items)-most))
}

// List joins the first items, and counts the others: "a, b and 3 more".
func List(items []string, most int) string {
	if len(items) <= most {
		return strings.Join(items, ", ")
	}
	return strings.Join(items[:most], ", ") + " " + More(len(items)-most)
}
