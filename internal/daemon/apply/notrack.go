package apply

import (
	"context"
	"slices"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/notrack"
)

// setNoTrack sets the notrack rules, which let packets that conntrack would consider invalid pass the firewall. Reading
// the rules from the kernel would delay a takeover, so if want hasn't changed, it only does that when compare is true.
func (a *Applier) setNoTrack(ctx context.Context, want desired.NoTrack, compare bool) error {
	if !want.Decided {
		return nil // keep the previous director process's rules for now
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
