package acceptance

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var (
	rowsFlag    = flag.String("rows", "ufw", "`names` of the rows, separated by commas, or all")
	columnsFlag = flag.String("columns", "all", "`names` of the columns, separated by commas, or all")
)

// place is the position of a cell in the table.
type place struct {
	recipe recipe
	column column
}

func (p place) String() string { return p.recipe.name + "/" + p.column.name }

// cells returns the places in which an event fits a recipe, row by row.
func cells(t *testing.T, rows []row, columns []column) (places []place) {
	for _, r := range rows {
		recipe := r.read(t)
		for _, c := range columns {
			if c.fits != nil && !c.fits(recipe) {
				continue
			}
			p := place{recipe: recipe, column: c}
			if c.old { // the last release doesn't know the proxy setting
				p.recipe.text = testenv.WithoutProxy(recipe.text)
			}
			places = append(places, p)
		}
	}
	return places
}

// selected returns the cells that the flags select.
func selected(t *testing.T) []place {
	places := cells(t,
		pick(t, rows, *rowsFlag, row.String),
		pick(t, columns, *columnsFlag, column.String))
	if len(places) == 0 {
		t.Fatal("none of these columns fits one of these rows")
	}
	return places
}

// pick returns the items that a flag names.
func pick[T any](t *testing.T, items []T, list string, nameOf func(T) string) (picked []T) {
	if list == "all" {
		return items
	}
	var names []string
	for _, item := range items {
		names = append(names, nameOf(item))
	}
	for name := range strings.SplitSeq(list, ",") {
		i := slices.Index(names, name)
		if i < 0 {
			t.Fatalf("%q is none of %s", name, strings.Join(names, ", "))
		}
		picked = append(picked, items[i])
	}
	return picked
}
