package lab

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"
)

// table lays out rows in columns, with a horizontal line below the first row.
func table(rows [][]string) string {
	widths := make([]int, len(rows[0]))
	for _, r := range rows {
		for i, text := range r {
			widths[i] = max(widths[i], utf8.RuneCountInString(text))
		}
	}
	var rule []string
	for _, width := range widths {
		rule = append(rule, strings.Repeat("─", width))
	}

	var b strings.Builder
	const padding = 2
	w := tabwriter.NewWriter(&b, 0, 0, padding, ' ', 0)
	withRule := slices.Insert(slices.Clone(rows), 1, rule)
	for _, r := range withRule {
		fmt.Fprintln(w, "  "+strings.Join(r, "\t"))
	}
	_ = w.Flush() // a Builder has no error
	return b.String()
}
