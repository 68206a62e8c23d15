package eligibility

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// Outclasses returns the fault for which the master of f.Routers should hand them over to a successor, or the zero value
// if it shouldn't. It should if it has every fault that the successor has, and more. A failed tracker on the master also
// outweighs whatever haldir merely infers about the successor.
func (f Facts) Outclasses(successor, master string) (why hindrance.Hindrance) {
	var onlyMaster, onlySuccessor Hindrances
	for _, r := range f.Routers {
		from, to := r.At(master), r.At(successor)
		// The election itself moves the VIP away from a last resort, and would move it straight back from one.
		if (from.Priority == vrrp.LastResort) != (to.Priority == vrrp.LastResort) {
			return hindrance.Hindrance{}
		}
		own, theirs := f.faults(r, from), f.faults(r, to)
		if from.Trackers == peermsg.Unsure { // then nothing contradicts the successor's claim
			theirs = theirs.Tolerating(hindrance.ClaimsToLead)
		}
		onlyMaster = append(onlyMaster, own.without(theirs)...)
		onlySuccessor = append(onlySuccessor, theirs.without(own)...)
	}
	if declared := onlyMaster.withEffect(hindrance.Declared); len(declared) > 0 {
		onlyMaster, onlySuccessor = declared, onlySuccessor.withEffect(hindrance.Blocks, hindrance.Declared)
	} else {
		onlyMaster = onlyMaster.Handovers()
	}
	if len(onlyMaster) == 0 || len(onlySuccessor) > 0 {
		return hindrance.Hindrance{}
	}
	return onlyMaster[0]
}

// faults returns a node's hindrances in a form that can be compared: with one subject each, and one for each tracker.
func (f Facts) faults(r Router, member Member) (all Hindrances) {
	for _, h := range f.Hindrances(r, member).Tolerating(
		hindrance.LastResort, hindrance.ServerDown, hindrance.ServerNeverUp, // the trackers below say the same
	) {
		if h.Subjects.First() == "" {
			all = append(all, hindrance.Of(h.Kind))
		}
		for _, subject := range h.Subjects.All() {
			all = append(all, hindrance.Of(h.Kind, subject))
		}
	}
	down := member.DownTrackers.All()
	// Without its process, a server fails all its checks, although each node notices that at a different moment.
	if slices.ContainsFunc(r.Trackers, func(t config.Tracker) bool {
		return t.Kind == config.TrackProcess && t.Weight == 0 && member.DownTrackers.Has(t.Name())
	}) {
		checks := slicesx.Filter(r.Trackers, func(t config.Tracker) bool { return t.OfServer() && t.Kind == config.TrackCheck })
		down = slicesx.Include(down, slicesx.Map(checks, config.Tracker.Name)...)
		// A proxy that's running is no better while its ports are closed, as they are when it starts.
		down = slicesx.Filter(down, func(name string) bool {
			t := r.Tracker(name)
			return !t.OfProxy || t.Kind != config.TrackProcess
		})
	}
	for _, name := range down {
		kind := hindrance.TrackerDown
		if r.Tracker(name).Weight != 0 {
			kind = hindrance.Weighted
		}
		all = append(all, hindrance.Of(kind, name))
	}
	if len(down) == 0 && member.Lowered { // by an operator's file
		all = append(all, hindrance.Of(hindrance.Weighted))
	}
	if member.Trackers == peermsg.Unsure {
		all = append(all, hindrance.Of(hindrance.NoResult))
	}
	return all
}

// Tracker returns the tracker that a hindrance's subject names, or the zero value if only another node's config has it.
func (r Router) Tracker(subject string) config.Tracker {
	t, _ := slicesx.Find(r.Trackers, func(t config.Tracker) bool { return hindrance.NamesOf(t.Name()).First() == subject })
	return t
}

// Handovers returns the hindrances that haldir infers, and for which a master hands over.
func (h Hindrances) Handovers() Hindrances { return h.withEffect(hindrance.Moves, hindrance.MovesOnce) }

func (h Hindrances) withEffect(effects ...hindrance.Effect) Hindrances {
	return slicesx.Filter(h, func(h hindrance.Hindrance) bool { return slices.Contains(effects, h.Kind.Effect()) })
}

func (h Hindrances) without(other Hindrances) Hindrances {
	return slicesx.Filter(h, func(h hindrance.Hindrance) bool { return !slices.Contains(other, h) })
}
