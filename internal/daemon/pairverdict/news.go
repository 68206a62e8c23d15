package pairverdict

import (
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// News describes parts whose state has changed while the pair's overall state stayed the same.
type News struct {
	Text, Remedy string
	Cause        Cause // zero for good news
	Since        time.Time
	Good         bool // all these parts have recovered
}

// NewsOf summarizes the parts in changed, which must not be empty. The text starts with the worst of them, which also
// supplies the cause and the remedy. It ends by naming the unchanged parts that keep the pair in its overall state,
// pair. since is when the change began.
func NewsOf(changed, unchanged []Part, pair api.PairState, since time.Time) *News {
	names := func(parts []Part, state api.PairState) string {
		inState := slicesx.Filter(parts, func(p Part) bool { return p.State == state })
		return phrase.Few(slicesx.Map(inState, func(p Part) string { return p.Name }))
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
			news.Text += phrase.IfSet(" Now "+string(state)+": %s.", names(changed, state))
		}
	}
	news.Text += phrase.IfSet(" Still "+string(pair)+": %s.", names(unchanged, pair))
	return news
}
