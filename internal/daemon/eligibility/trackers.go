package eligibility

import (
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// TrackersDown returns the trackers that fail on a node, whatever their weight. It is zero if there are none, apart
// from those that are known to be a preference.
func (r Router) TrackersDown(member Member) hindrance.Hindrance {
	named := member.Down.All()
	faults := slicesx.Filter(named, func(name string) bool { return !config.OnlyPrefers(r.Trackers, name) })
	onlyPreferences := len(named) > 0 && len(faults) == 0
	if member.Trackers != peermsg.Failing || onlyPreferences {
		return hindrance.Hindrance{}
	}
	return hindrance.Of(hindrance.TrackerDown, faults...)
}

// Risks returns the trackers that fail only on a successor. If others fail on the node that it would replace, the
// priorities show which of the two is worse off.
//
// Risks are no Losses, because a script may test anything. They stop a planned step, but change no election and no
// verdict.
func (r Router) Risks(from, to Member) Hindrances {
	before, after := r.TrackersDown(from), r.TrackersDown(to)
	switch {
	case !after.Exists(), from.Trackers == "":
		return nil
	case !before.Exists():
		return Hindrances{after}
	case to.Priority < from.Priority:
		return Hindrances{after}.Beyond(Hindrances{before})
	}
	return nil
}
