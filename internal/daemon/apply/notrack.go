package apply

import (
	"context"
	"slices"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
)

// setNoTrack sets the rules that let invalid packets pass the firewall. Unless compare is true, it does not read
// unchanged rules, which would delay a takeover.
func (a *Applier) setNoTrack(ctx context.Context, want desired.NoTrack, compare bool) error {
	if !want.Decided {
		return nil
	}
	last := a.last.State.NoTrack
	unchanged := last.Decided && slices.Equal(want.Rules, last.Rules) && a.applied.NoTrackErr == nil
	if unchanged && !compare {
		return nil
	}
	return setKind(ctx, a.log, "rules for invalid packets", a.host.SetNoTrack, want.Rules, &a.mayExist.notrack)
}
