package drill

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/drill/probe"
	"github.com/haldir-lb/haldir/internal/drill/report"
)

func TestBudgetOf(t *testing.T) {
	asked := probe.Options{Targets: []probe.Target{{Rate: 100}, {Rate: 100}}}
	tests := map[string]struct {
		plan Plan
		want report.Budget
	}{
		"nothing to notice":                 {Plan{}, report.Budget{}},
		"requests under way are cut":        {Plan{Breaks: "some"}, report.Budget{MaxOutage: 70, MaxLost: 16}},
		"a master of 100 ms that is silent": {Plan{Notice: 361}, report.Budget{MaxOutage: 420, MaxLost: 86}},
		"the same, and connections are cut": {Plan{Notice: 361, Breaks: "some"}, report.Budget{MaxOutage: 470, MaxLost: 96}},
	}
	for name, test := range tests {
		if got := BudgetOf(test.plan, asked); got != test.want {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
	}
}
