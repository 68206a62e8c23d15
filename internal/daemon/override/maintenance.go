package override

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// nodeOf returns the node that a request about maintenance is for. Files and messages have it in the field of the real
// server.
func nodeOf(o desired.Override) string { return o.Real }

// MaintenanceOf returns the last request about the maintenance of a node.
func (store *Store) MaintenanceOf(name string) desired.Override {
	last, _ := slicesx.Find(store.records, func(o desired.Override) bool {
		return o.What == api.OverrideMaintenance && nodeOf(o) == name
	})
	return last
}

// RecordMaintenance records a request for a node, or the result of a request for this node, so that the other directors
// get it. It returns the stamp of the record.
func (store *Store) RecordMaintenance(name string, on bool, o api.Override) int64 {
	o.What = api.OverrideMaintenance
	record := desired.Override{
		Real:     name,
		Override: o,
		Stamp:    store.all().NextStamp(o.At),
		Revoked:  !on,
	}
	last := store.MaintenanceOf(name)
	isResult := last.Waits() && !record.Waits() && last.By == o.By
	if isResult {
		// The result of a request is no newer than that request. It must not replace a later one that is still on its way.
		record.Stamp = last.Stamp + 1
	}
	if record.Waits() && len(store.keys) > 0 {
		record.Key = store.keys[0]
	}
	store.set(slices.Concat(store.active, desired.Overrides{record}))
	return record.Stamp
}

// refusals returns an event for each new record in which another node refuses a maintenance that still waits in this
// store.
func (store *Store) refusals(v nodeview.View, adopted desired.Overrides) (events []journal.Event) {
	for _, o := range adopted {
		ofOtherNode := o.What == api.OverrideMaintenance && nodeOf(o) != v.Config.Node
		refuses := !o.Waits() && o.Revoked && o.Reason != ""
		if !ofOtherNode || !refuses {
			continue
		}
		if record := store.MaintenanceOf(nodeOf(o)); record.Waits() {
			events = append(events, journal.Event{
				Kind:    journal.KindOperator,
				Subject: "maintenance of " + nodeOf(o),
				To:      "refused there",
				By:      record.By,
				Detail:  o.Reason,
			})
		}
	}
	return events
}

// SetKeys records the IDs of the pair keys. It drops the requests that still wait for another node but are no longer
// valid: their time is over, or the key with which they were given is gone. The end of a maintenance stays valid with
// any key, because the other node may already have the request that began it.
func (store *Store) SetKeys(v nodeview.View, keys []string) (events []journal.Event) {
	store.keys = keys
	kept := make(desired.Overrides, 0, len(store.records))
	for _, o := range store.records {
		reason := whyInvalid(v, o, keys)
		if reason == "" {
			kept = append(kept, o)
			continue
		}
		events = append(events, journal.Event{
			Kind:    journal.KindOperator,
			Subject: "maintenance of " + nodeOf(o),
			To:      "request dropped",
			Reason:  reason,
		})
	}
	if len(events) > 0 {
		store.records = kept
		store.revision++
	}
	return events
}

// whyInvalid returns why a request that waits for another node is no longer valid. It is empty for all other records.
func whyInvalid(v nodeview.View, o desired.Override, keys []string) string {
	if !o.Waits() || nodeOf(o) == v.Config.Node {
		return ""
	}
	needsLostKey := !o.Revoked && !slices.Contains(keys, o.Key)
	switch {
	case len(keys) == 0 || needsLostKey:
		return "its pair key is gone"
	case !o.Until.IsZero() && v.Now.After(o.Until):
		return "its time is over"
	}
	return ""
}
