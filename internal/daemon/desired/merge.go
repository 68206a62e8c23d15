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

// maxRecords limits how many revoked overrides and maintenance requests are kept to pass on to other nodes.
const maxRecords = 1000

// stampOf returns the number that orders an override relative to others. Overrides from earlier versions have no Stamp,
// so their creation time in milliseconds is used.
func stampOf(o Override) int64 { return cmp.Or(o.Stamp, o.At.UnixMilli()) }

// NextStamp returns the Stamp for a new override, which is higher than all known stamps. That way, the nodes' clocks
// only matter for overrides that were set while the nodes couldn't reach each other.
func (all Overrides) NextStamp(now time.Time) int64 {
	next := now.UnixMilli()
	for _, o := range all {
		next = max(next, stampOf(o)+1)
	}
	return next
}

// newer reports whether override a supersedes b. Ties between equal stamps are broken by content, so that both nodes
// reach the same result.
func newer(a, b Override) bool {
	if stampOf(a) != stampOf(b) {
		return stampOf(a) > stampOf(b)
	}
	content := func(o Override) string { return fmt.Sprint(o.By, o.Revoked, o.Weight, o.Reason) }
	return content(a) > content(b)
}

// Merge combines two lists of overrides, keeping the newer one wherever both have the same kind for the same real
// server. It returns the merged list as next, and the overrides that it took from others as adopted.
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

// Split separates the overrides that are in effect from the records that are only kept for other nodes, namely revoked
// overrides and maintenance requests. It keeps only the newest maxRecords records.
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

// Shared returns the overrides to send to the other node, which are all those not limited to this one. Each has its
// Stamp set.
func (all Overrides) Shared() (shared Overrides) {
	for _, o := range all {
		o.Stamp = stampOf(o)
		if !o.Here {
			shared = append(shared, o)
		}
	}
	return shared
}

// Received validates overrides that came from another node. It drops those that don't apply to the config c, sanitizes
// their text, and converts their times to our clock. ahead is how far the other node's clock is ahead of ours.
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
