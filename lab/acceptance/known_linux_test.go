package acceptance

import (
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/lab/acceptance/internal/judge"
)

// fault is a known reason for which cells break a rule.
type fault struct {
	rows, columns string // names, separated by spaces
	rule          judge.Rule
	reason        string
}

// faults lists the cells that fail today. Each must break exactly the rules for which it is listed.
var faults []fault

func (f fault) affects(p place) bool {
	inRow := slices.Contains(strings.Fields(f.rows), p.row.name)
	inColumn := slices.Contains(strings.Fields(f.columns), p.column.name)
	return inRow && inColumn
}

// listed returns the rules that a cell is known to break, in their order.
func listed(p place) (rules []judge.Rule) {
	for _, f := range faults {
		if f.affects(p) {
			rules = append(rules, f.rule)
		}
	}
	slices.Sort(rules)
	return slices.Compact(rules)
}
