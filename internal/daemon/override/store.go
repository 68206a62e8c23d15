// Package override owns the overrides of real servers, and the records that other directors must learn of, which are
// revoked overrides and requests about the maintenance of a node. Each has a stamp, and the newest one about a subject
// wins.
//
// The Store is a state machine: it has no goroutine, clock or file.
package override

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Store holds the overrides. Its lists are replaced, never changed, so callers may keep them.
// An override is either active or a record, never both. Of two with the same service, server and kind, the Store keeps
// the newer one. Both nodes decide that in the same way, so they agree after an exchange.
type Store struct {
	log      *slog.Logger
	active   desired.Overrides // the overrides that are in effect
	records  desired.Overrides // the revoked overrides, and the requests about maintenance
	dropped  desired.Overrides // the overrides whose servers the last reload removed; a rollback restores them
	keys     []string          // the IDs of the pair keys; empty if this node has none
	revision uint64            // grows with each change of the overrides
}

// NewStore returns a store with the results of Active and Records in an earlier process.
func NewStore(active, records desired.Overrides, log *slog.Logger) *Store {
	store := &Store{log: log}
	store.dropped, store.records = records.Split()
	cleaned := slicesx.Map(active, func(o desired.Override) desired.Override {
		o.Reason = safetext.Line(o.Reason, api.MaxReason) // earlier releases saved the reasons as they were typed
		return o
	})
	store.set(cleaned) // a crash may have left a revoked override in both lists
	return store
}

// Active returns the overrides that are in effect.
func (store *Store) Active() desired.Overrides { return store.active }

// Records returns the revoked overrides, the requests about maintenance, and the overrides that a rollback would
// restore.
func (store *Store) Records() desired.Overrides {
	if len(store.dropped) == 0 {
		return store.records
	}
	return slices.Concat(store.records, store.dropped)
}

// Shared returns the overrides that hold for both nodes of a pair.
func (store *Store) Shared() desired.Overrides { return store.all().Shared() }

// Revision returns a number that changes with the overrides.
func (store *Store) Revision() uint64 { return store.revision }

func (store *Store) all() desired.Overrides { return slices.Concat(store.active, store.records) }

// set replaces the overrides. It moves revoked ones to the records.
func (store *Store) set(next desired.Overrides) {
	all, _ := store.records.Merge(next)
	store.active, store.records = all.Split()
	store.revision++
}

// Apply follows the order of an operator. It returns an event if that changed anything.
func (store *Store) Apply(v nodeview.View, order api.Order, by string) ([]journal.Event, error) {
	order.Stamp = store.all().NextStamp(v.Now)
	active := store.withoutLoneDrain(v, order)
	next, changed, err := active.Obey(v.Config, order, by, v.Now)
	if err != nil {
		return nil, err
	}
	if !changed {
		if !order.Here { // another node may have the override
			revocation := desired.Revocation(v.Config, order, by, v.Now)
			store.set(slices.Concat(store.active, revocation))
		}
		return nil, nil
	}
	store.set(next)
	return []journal.Event{store.Note(order, by)}, nil
}

// withoutLoneDrain returns the active overrides. If an order for the pair repeats a drain that no other node is known
// to have, it leaves that drain out. The drain then starts again even if it has ended here, and is newer than an
// undrain on the other node.
func (store *Store) withoutLoneDrain(v nodeview.View, order api.Order) desired.Overrides {
	forPair := !order.Here && len(store.keys) > 0
	if order.Action != api.OverrideDrain || !forPair {
		return store.active
	}
	s, real, err := desired.FindReal(v.Config, order.Service, order.Real)
	if err != nil {
		return store.active
	}
	drain := peermsg.Override{Service: s.Name, Real: real.String(), What: api.OverrideDrain}
	if heldElsewhere(v, drain) {
		return store.active
	}
	return slicesx.Filter(store.active, func(o desired.Override) bool {
		forPeers := peermsg.Override{Service: o.Service, Real: o.Real, What: o.What}
		return forPeers != drain
	})
}

// Note logs an order that was followed, and returns its event.
func (store *Store) Note(order api.Order, by string) journal.Event {
	store.log.Info("override",
		"action", order.Action,
		"service", order.Service,
		"real", order.Real,
		"by", by,
		"reason", order.Reason)
	return eventOf(order, by)
}

// Merge adopts the overrides of another director that are newer than those of this node. It reports whether one of them
// is about the maintenance of this node.
func (store *Store) Merge(v nodeview.View, theirs api.Exchange) (events []journal.Event, maintenance bool) {
	clockAhead := theirs.At.Sub(v.Now)
	received := desired.Overrides(theirs.Overrides).Received(v.Config, clockAhead)
	next, adopted := store.all().Merge(received)
	if len(adopted) == 0 {
		return nil, false
	}
	events = store.refusals(v, adopted)
	store.active, store.records = next.Split()
	store.revision++
	for _, o := range adopted {
		if o.What == api.OverrideMaintenance {
			if nodeOf(o) == v.Config.Node {
				maintenance = true
			}
			continue
		}
		store.log.Info("override from another node",
			"from", theirs.Node, "service", o.Service, "real", o.Real, "what", o.What,
			"revoked", o.Revoked, "by", o.By, "reason", o.Reason)
		order := api.Order{
			Action:  o.Action(),
			Service: o.Service,
			Real:    o.Real,
			Weight:  o.Weight,
			Reason:  o.Reason,
		}
		events = append(events, eventOf(order, o.By))
	}
	return events, maintenance
}

func eventOf(order api.Order, by string) journal.Event {
	e := journal.Event{
		Kind:    journal.KindOperator,
		Subject: order.Action,
		To:      order.Service + " " + order.Real,
		Reason:  order.Reason,
		By:      by,
	}
	if order.Action == "weight" {
		e.Detail = fmt.Sprintf("weight %d", order.Weight)
	}
	return e
}

// Draining returns the services whose connections EndDrains needs.
func (store *Store) Draining(c *config.Config) (keys []ipvsctl.ServiceKey) {
	for _, o := range store.active {
		if o.What == api.OverrideDrain && o.Ended.IsZero() {
			if s, _, err := desired.FindReal(c, o.Service, o.Real); err == nil {
				keys = append(keys, desired.ServiceKeys(s)...)
			}
		}
	}
	return keys
}

// EndDrains ends the drains that are over.
func (store *Store) EndDrains(v nodeview.View, r desired.KernelReading) {
	next, changed := store.active.EndDrains(v.Config, r, v.Roles, v.Now)
	if !changed {
		return
	}
	for i, o := range next {
		justEnded := o != store.active[i]
		if justEnded {
			store.log.Info("drained",
				"service", o.Service,
				"real", o.Real,
				"connections_left", o.Left,
				"took", v.Now.Sub(o.At).Round(time.Millisecond))
		}
	}
	store.active = next
	store.revision++
}
