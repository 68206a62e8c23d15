package apply

import (
	"context"
	"slices"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/notrack"
)

// setNoTrack sets the rules that let invalid packets pass the firewall. Unless compare is true, it does not read
// unchanged rules, which would delay a takeover.
func (a *Applier) setNoTrack(ctx context.Context, want desired.NoTrack, compare bool) error {
	if !want.Decided {
		return nil
	}
	last := a.last.State.NoTrack
	lastSucceeded := last.Decided && a.applied.NoTrackErr == nil
	unchanged := lastSucceeded && slices.Equal(want.Rules, last.Rules)
	if unchanged && !compare {
		return nil
	}
	kind := ruleKind[notrack.Rule]{
		name:     "rules for invalid packets",
		replace:  a.host.SetNoTrack,
		mayExist: &a.mayExist.notrack,
	}
	return kind.set(ctx, a.log, want.Rules)
}
