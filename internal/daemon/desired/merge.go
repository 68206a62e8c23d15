package desired

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// maxRecords is how many of the newest overrides are kept for other directors.
const maxRecords = 1000

// stampOf returns the stamp of an override. An override from an earlier version has no stamp, so its time is used.
func stampOf(o Override) int64 { return cmp.Or(o.Stamp, o.At.UnixMilli()) }

// NextStamp returns the stamp for a new override, which is higher than every known stamp. So the clocks
// of the nodes matter only for overrides that were set while the nodes could not reach each other.
func (all Overrides) NextStamp(now time.Time) int64 {
	next := now.UnixMilli()
	for _, o := range all {
		next = max(next, stampOf(o)+1)
	}
	return next
}

// newer reports whether a replaces b. Both nodes of a pair get the same result, even if the stamps are equal.
func newer(a, b Override) bool {
	if stampOf(a) != stampOf(b) {
		return stampOf(a) > stampOf(b)
	}
	content := func(o Override) string { return fmt.Sprint(o.By, o.Revoked, o.Weight, o.Reason) }
	return content(a) > content(b)
}

// Merge adds the overrides from the list others that are unknown or newer. The result next is the merged list, and the
// result adopted lists only the overrides that it took from others.
func (all Overrides) Merge(others Overrides) (next, adopted Overrides) {
	type subject struct{ service, real, what string }
	next = slices.Clone(all)
	position := make(map[subject]int, len(all)) // in next
	for i, o := range next {
		position[subject{o.Service, o.Real, o.What}] = i
	}
	for _, o := range others {
		s := subject{o.Service, o.Real, o.What}
		i, known := position[s]
		switch {
		case !known:
			position[s] = len(next)
			next = append(next, o)
		case newer(o, next[i]):
			next[i] = o
		default: // our override is the same or newer
			continue
		}
		adopted = append(adopted, o)
	}
	return next, adopted
}

// Split separates the overrides in effect from the records for other directors: revoked overrides and requests for
// maintenance.
func (all Overrides) Split() (active, records Overrides) {
	for _, o := range all {
		if o.Revoked || o.What == api.OverrideMaintenance {
			records = append(records, o)
		} else {
			active = append(active, o)
		}
	}
	if excess := len(records) - maxRecords; excess > 0 { // drop the oldest
		slices.SortFunc(records, func(a, b Override) int {
			return cmp.Compare(stampOf(a), stampOf(b))
		})
		records = records[excess:]
	}
	return active, records
}

// Shared returns the overrides for both nodes of a pair.
func (all Overrides) Shared() (shared Overrides) {
	for _, o := range all {
		o.Stamp = stampOf(o)
		if !o.Here {
			shared = append(shared, o)
		}
	}
	return shared
}

// Received returns the overrides of another node that apply to a configuration. The argument ahead is how far that
// node's clock is ahead of ours.
func (all Overrides) Received(c *config.Config, ahead time.Duration) (valid Overrides) {
	onOurClock := func(t time.Time) time.Time {
		if t.IsZero() {
			return t
		}
		return t.Add(-ahead)
	}
	for _, o := range all {
		configured := hasRealOf(c, o)
		var applies bool
		switch o.What {
		case api.OverrideDrain, api.OverrideDisable, api.OverrideWeight:
			applies = o.Revoked || configured
		case api.OverrideMaintenance:
			applies = o.Service == "" // it concerns a node
		default: // a kind of override that only a later version knows
			applies = false
		}
		if !applies || o.Weight > maxWeight {
			continue
		}
		o.At = onOurClock(o.At)
		o.Until = onOurClock(o.Until)
		o.Ended = onOurClock(o.Ended)
		o.Here = false
		o.By = safetext.Line(o.By, api.MaxReason)
		o.Reason = safetext.Line(o.Reason, api.MaxReason)
		valid = append(valid, o)
	}
	return valid
}
