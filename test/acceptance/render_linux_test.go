package acceptance

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// render returns the table, turned so that it fits a terminal, and the footnotes of its limits.
func render(places []place, mark func(place) string) string {
	var recipes []string
	lines := make(map[string]map[string]string) // the marks by column and row
	for _, p := range places {
		recipes = append(recipes, p.recipe.name)
		if lines[p.column.name] == nil {
			lines[p.column.name] = make(map[string]string)
		}
		lines[p.column.name][p.recipe.name] = mark(p)
	}
	recipes = slices.Compact(recipes)

	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\t"+strings.Join(recipes, "\t"))
	for _, c := range columns {
		marks, played := lines[c.name]
		if !played {
			continue
		}
		fmt.Fprint(w, c.name)
		for _, recipe := range recipes {
			fmt.Fprint(w, "\t", cmp.Or(marks[recipe], "-"))
		}
		fmt.Fprintln(w)
	}
	_ = w.Flush() // a Builder does not fail
	for i, l := range limits {
		if slices.ContainsFunc(places, l.affects) {
			fmt.Fprintf(&text, "\n%s: %s", letterOf(i), l.footnote)
		}
	}
	return text.String() + "\n"
}

// This also finds a page whose recipe the table can no longer read, without playing a cell.
func TestPageShowsTheTable(t *testing.T) {
	const page = "docs/development/reliability.md"
	want := render(cells(t, rows, columns), passingMark)
	if !strings.Contains(testenv.Page(t, page), want) {
		t.Errorf("%s must contain:\n%s", page, want)
	}
}
