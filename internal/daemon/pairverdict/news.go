package pairverdict

import (
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// News describes parts that have changed, while the pair has kept its state.
type News struct {
	Text, Remedy string
	Cause        Cause // zero for good news
	Since        time.Time
	Good         bool // all these parts have recovered
}

// NewsOf begins with the worst of the changed parts, and ends with those that keep the pair in its state.
func NewsOf(changed, unchanged []Part, pair api.PairState, since time.Time) *News {
	names := func(parts []Part, state api.PairState) string {
		inState := slicesx.Filter(parts, func(p Part) bool { return p.State == state })
		return list(slicesx.Map(inState, func(p Part) string { return p.Name }))
	}
	worst := slices.MaxFunc(changed, func(a, b Part) int {
		return compareFindings(finding{state: a.State, cause: a.Cause}, finding{state: b.State, cause: b.Cause})
	})
	news := &News{Cause: worst.Cause, Remedy: worst.Remedy, Since: since, Good: worst.State == api.PairOK}
	if news.Good {
		news.Text = fmt.Sprintf("Recovered: %s.", names(changed, api.PairOK))
	} else {
		news.Text = fmt.Sprintf("%s This affects %s.", worst.Text, names(changed, worst.State))
	}
	for _, state := range slices.Backward(api.PairStates()) {
		if state != worst.State {
			news.Text += phrase.IfSet(" Now "+state+": %s.", names(changed, state))
		}
	}
	news.Text += phrase.IfSet(" Still "+pair+": %s.", names(unchanged, pair))
	return news
}
