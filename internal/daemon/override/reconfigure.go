package override

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Reconfigure adapts the overrides to the new config in v. It drops those whose service or real server is no longer
// configured, and returns a message for each. Pass true for back if the config may be the previous one, as in a
// rollback or at startup. The overrides that the last reload dropped are then restored if their servers are back.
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

// retire turns overrides into revocations once their real server has left the config and no rollback can restore them.
// The revocations stay on this node for now, because the other node may still have the server. resolveRetired decides
// what happens to them if the server returns.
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

// retired reports whether o is a revocation that Store.retire made because the real server left the config.
func retired(o desired.Override) bool { return o.Revoked && o.Here && !o.Ended.IsZero() }

// resolveRetired handles the revocations from Store.retire whose real server is back in the config. Normally it starts
// sharing them, because a node that's been away, or an old state directory, would otherwise bring the overrides back.
// It deletes a revocation instead after a rollback (back is true), or if another running node has the override. That
// node has kept the server all along, so the override still applies.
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

// heldElsewhere reports whether another running node lists the override in its status message.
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
