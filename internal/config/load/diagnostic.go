package load

import (
	"cmp"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
)

func sortDiagnostics(ds config.Diagnostics) {
	slices.SortStableFunc(ds, func(a, b config.Diagnostic) int {
		return cmp.Or(
			cmp.Compare(a.Rank, b.Rank),
			cmp.Compare(a.Line, b.Line),
			cmp.Compare(a.Column, b.Column),
			cmp.Compare(a.Message, b.Message),
		)
	})
}
