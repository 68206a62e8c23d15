package override

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// nodeOf returns the node that an order about maintenance is for. Files and messages have it in the field of the real
// server.
func nodeOf(o desired.Override) string { return o.Real }

// MaintenanceOf returns the last order about the maintenance of a node.
func (b *Book) MaintenanceOf(name string) desired.Override {
	last, _ := slicesx.Find(b.records, func(o desired.Override) bool {
		return o.What == api.OverrideMaintenance && nodeOf(o) == name
	})
	return last
}

// RecordMaintenance records an order for a node, or the result of an order for this node, so that the other directors
// get it. It returns the stamp of the record.
func (b *Book) RecordMaintenance(name string, on bool, o api.Override) int64 {
	o.What = api.OverrideMaintenance
	record := desired.Override{Real: name, Override: o, Stamp: b.all().NextStamp(o.At), Revoked: !on}
	if order := b.MaintenanceOf(name); order.Waits() && !record.Waits() && order.By == o.By {
		// The result of an order is no newer than that order. It must not replace a later one that is still on its way.
		record.Stamp = order.Stamp + 1
	}
	if record.Waits() && len(b.keys) > 0 {
		record.Key = b.keys[0]
	}
	b.set(slices.Concat(b.active, desired.Overrides{record}))
	return record.Stamp
}

// refusals returns an event for each new record in which another node refuses a maintenance that still waits in this
// book.
func (b *Book) refusals(v node.View, news desired.Overrides) (events []journal.Event) {
	for _, o := range news {
		ofOtherNode := o.What == api.OverrideMaintenance && nodeOf(o) != v.Config.Node
		if !ofOtherNode || o.Waits() || !o.Revoked || o.Reason == "" {
			continue
		}
		if order := b.MaintenanceOf(nodeOf(o)); order.Waits() {
			events = append(events, journal.Event{
				Kind:    journal.KindOperator,
				Subject: "maintenance of " + nodeOf(o),
				To:      "refused there",
				By:      order.By,
				Detail:  o.Reason,
			})
		}
	}
	return events
}

// SetKeys records the IDs of the pair keys. It drops the orders that still wait for another node but are no longer
// valid: their time is over, or the key with which they were given is gone. The end of a maintenance stays valid with
// any key, because the other node may already have the order that began it.
func (b *Book) SetKeys(v node.View, keys []string) (events []journal.Event) {
	b.keys = keys
	kept := slices.DeleteFunc(slices.Clone(b.records), func(o desired.Override) bool {
		e := journal.Event{Kind: journal.KindOperator, Subject: "maintenance of " + nodeOf(o), To: "request dropped"}
		switch {
		case !o.Waits(), nodeOf(o) == v.Config.Node:
			return false
		case len(keys) == 0, !o.Revoked && !slices.Contains(keys, o.Key):
			e.Reason = "its pair key is gone"
		case !o.Until.IsZero() && v.Now.After(o.Until):
			e.Reason = "its time is over"
		default:
			return false
		}
		events = append(events, e)
		return true
	})
	if len(events) > 0 {
		b.records = kept
		b.revision++
	}
	return events
}
