package override

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// nodeOf returns the name of the node that a maintenance record is about. State files and messages store it in the Real
// field, which otherwise names a real server.
func nodeOf(o desired.Override) string { return o.Real }

// MaintenanceOf returns the latest maintenance request or result for the named node, or the zero value if there is
// none.
func (store *Store) MaintenanceOf(name string) desired.Override {
	last, _ := slicesx.Find(store.records, func(o desired.Override) bool {
		return o.What == api.OverrideMaintenance && nodeOf(o) == name
	})
	return last
}

// RecordMaintenance stores a record about the named node's maintenance so that the other nodes learn of it, and returns
// the record's stamp. If o.Ended is zero, the record is a request to turn maintenance on or off. Otherwise it's this
// node's report of whether it's in maintenance.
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
		// Stamp the result just after its request, so that it can't replace a later request that's still on its way to
		// this node.
		record.Stamp = last.Stamp + 1
	}
	if record.Waits() && len(store.keys) > 0 {
		record.Key = store.keys[0]
	}
	store.set(slices.Concat(store.active, desired.Overrides{record}))
	return record.Stamp
}

// refusals returns a journal event for each record in adopted in which another node refuses to enter maintenance,
// provided that this Store still has the request as unanswered.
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

// SetKeys tells the Store the IDs of the current pair keys. It drops the maintenance requests that another node hasn't
// answered yet if they've expired or the key they were made with is gone, and returns a journal event for each. A
// request to end maintenance stays valid as long as there's any key, because the other node may already have received
// the request that started it.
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

// whyInvalid returns the reason why an unanswered maintenance request for another node is no longer valid. It returns
// "" if the request is still valid, or if o is any other kind of record.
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
