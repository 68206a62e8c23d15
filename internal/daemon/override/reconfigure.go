package override

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Reconfigure removes the overrides of services and real servers that the new configuration in the view does not
// have, and returns a line of text for each. If back is set, that configuration may be the previous one, and gets the
// overrides back that the last change has removed.
func (store *Store) Reconfigure(v nodeview.View, back bool) (lines []string) {
	var stillDropped desired.Overrides
	if back {
		restored, _ := store.dropped.DropUnconfigured(v.Config)
		stillDropped = without(store.dropped, restored)
		next, _ := store.all().Merge(restored)
		store.active, store.records = next.Split()
	} else {
		store.retire(store.dropped.Shared(), v.Now)
	}
	store.resolveRetired(v, back)
	kept, lines := store.active.DropUnconfigured(v.Config)
	for _, line := range lines {
		store.log.Info("override dropped", "what", line)
	}
	newlyDropped := without(store.active, kept)
	store.dropped = slices.Concat(stillDropped, newlyDropped)
	store.active = kept
	store.revision++
	return lines
}

// retire records overrides that have ended with their real server, and that no rollback can restore any more. Their
// revocations are not shared yet, because another node may still have that server.
func (store *Store) retire(ended desired.Overrides, now time.Time) {
	revocations := slicesx.Map(ended, func(o desired.Override) desired.Override {
		o.Revoked = true
		o.Here = true
		o.Ended = now.Round(0)
		o.Stamp++
		return o
	})
	records, _ := store.records.Merge(revocations)
	_, store.records = records.Split()
}

// retired reports whether a record is one that retire has made.
func retired(o desired.Override) bool { return o.Revoked && o.Here && !o.Ended.IsZero() }

// resolveRetired decides about the retired overrides whose real server is configured again. A node that is away, or
// an old state folder, would bring them back, so the revocations are shared. They are forgotten after a rollback, and
// if a running node has the override: that node has kept the server, so the override still holds.
func (store *Store) resolveRetired(v nodeview.View, back bool) {
	allRetired := desired.Overrides(slicesx.Filter(store.records, retired))
	configuredAgain, _ := allRetired.DropUnconfigured(v.Config)
	store.records = without(store.records, configuredAgain)
	if back {
		return
	}
	forPeers := configuredAgain.ForPeers()
	for i, o := range configuredAgain {
		if !heldElsewhere(v, forPeers[i]) {
			o.Here = false
			o.Ended = time.Time{}
			store.records = append(store.records, o)
		}
	}
}

// heldElsewhere reports whether a running node has an override.
func heldElsewhere(v nodeview.View, o peermsg.Override) bool {
	return slices.ContainsFunc(v.Alive(), func(p peermsg.Peer) bool {
		return slices.Contains(p.Overrides, o)
	})
}

func without(all, some desired.Overrides) desired.Overrides {
	return slicesx.Filter(all, func(o desired.Override) bool {
		return !slices.Contains(some, o)
	})
}
