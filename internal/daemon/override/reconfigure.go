package override

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Reconfigure removes the overrides of services and real servers that the new configuration in the view does not
// have, and returns a line of text for each. If back is set, that configuration may be the previous one, and gets the
// overrides back that the last change has removed.
func (b *Book) Reconfigure(v node.View, back bool) (lines []string) {
	var stillDropped desired.Overrides
	if back {
		restored, _ := b.dropped.DropUnconfigured(v.Config)
		stillDropped = without(b.dropped, restored)
		next, _ := b.all().Merge(restored)
		b.active, b.records = next.Split()
	} else {
		b.retire(b.dropped.Shared(), v.Now)
	}
	b.resolveRetired(v, back)
	kept, lines := b.active.DropUnconfigured(v.Config)
	for _, line := range lines {
		b.log.Info("override dropped", "what", line)
	}
	newlyDropped := without(b.active, kept)
	b.dropped = slices.Concat(stillDropped, newlyDropped)
	b.active = kept
	b.revision++
	return lines
}

// retire records overrides that have ended with their real server, and that no rollback can restore any more. Their
// revocations are not shared yet, because another node may still have that server.
func (b *Book) retire(ended desired.Overrides, now time.Time) {
	revocations := slicesx.Map(ended, func(o desired.Override) desired.Override {
		o.Revoked = true
		o.Here = true
		o.Ended = now.Round(0)
		o.Stamp++
		return o
	})
	records, _ := b.records.Merge(revocations)
	_, b.records = records.Split()
}

// retired reports whether a record is one that retire has made.
func retired(o desired.Override) bool { return o.Revoked && o.Here && !o.Ended.IsZero() }

// resolveRetired decides about the retired overrides whose real server is configured again. A node that is away, or
// an old state folder, would bring them back, so the revocations are shared. They are forgotten after a rollback, and
// if a running node has the override: that node has kept the server, so the override still holds.
func (b *Book) resolveRetired(v node.View, back bool) {
	allRetired := desired.Overrides(slicesx.Filter(b.records, retired))
	configuredAgain, _ := allRetired.DropUnconfigured(v.Config)
	b.records = without(b.records, configuredAgain)
	if back {
		return
	}
	orders := configuredAgain.PeerOrders()
	for i, o := range configuredAgain {
		if !heldElsewhere(v, orders[i]) {
			o.Here = false
			o.Ended = time.Time{}
			b.records = append(b.records, o)
		}
	}
}

// heldElsewhere reports whether a running node has an override.
func heldElsewhere(v node.View, o peer.Order) bool {
	return slices.ContainsFunc(v.Alive(), func(p peer.Peer) bool {
		return slices.Contains(p.Orders, o)
	})
}

func without(all, some desired.Overrides) desired.Overrides {
	return slicesx.Filter(all, func(o desired.Override) bool {
		return !slices.Contains(some, o)
	})
}
