package render

import (
	"strings"

	"github.com/haldir-lb/haldir/internal/api/condition"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// conditionOf returns a node's condition as the overview shows it. If the overview has no row for the node in that
// state, as after an outdated report, it returns just the state.
func conditionOf(rows []condition.Node, node string, state vrrpstate.State) condition.Condition {
	n, found := slicesx.Find(rows, func(n condition.Node) bool { return n.Node == node && n.State == state })
	if !found {
		return condition.Condition{Level: condition.Degraded, Role: string(state)}
	}
	return n.Condition
}

// headline returns a role for the heading of a virtual router or an [[anycast]] block, as in "BACKUP (degraded)".
func headline(c condition.Condition, p Paint) string {
	return p.condition(c, strings.ToUpper(c.Role)+phrase.InParentheses(c.Flag))
}
