// Package override keeps track of the operator's overrides, which drain, disable or reweight a real server, and of
// requests to put a node into maintenance.
//
// The director's loop owns the [Store]. It passes the operator's commands to [Store.Apply], and uses [Store.Active] to
// compute the pools. If the nodes have a pair key, package pairsync sends [Store.Shared] to the other node and passes
// what it receives to [Store.Merge]. The Store is a state machine, with no goroutine, clock or file of its own.
//
// # How the nodes agree
//
// There's no leader, because an operator must be able to change overrides while one node is down. Instead, every entry
// has a stamp, and an operator's command gets a higher one than any that the node knows. Of two entries with the same
// service, real server and kind, the one with the higher stamp wins, so the order in which nodes merge doesn't matter.
//
// That requires keeping some entries that aren't in effect, which this package calls records:
//
//   - A revoked override is kept so that a node that was away can't bring the override back.
//   - A maintenance request "waits" until the node that it names has acted on it. That node then replaces it with a
//     record of the result.
//
// docs/decisions/pair-key.md explains the design.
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

// Store holds the overrides that are in effect, plus the records that the other node needs to catch up: revoked
// overrides and maintenance requests. An override is either active or a record, never both. Of two with the same
// service, real server and kind, the Store keeps the newer one. Both nodes use the same rule, so they agree after an
// exchange.
//
// The Store replaces its lists instead of modifying them, so callers may keep them.
type Store struct {
	log      *slog.Logger
	active   desired.Overrides // the overrides that are in effect
	records  desired.Overrides // revoked overrides, and maintenance requests and their results
	dropped  desired.Overrides // overrides whose real servers the last reload removed; a rollback restores them
	keys     []string          // the IDs of the pair keys; empty if this node has none
	revision uint64            // increases whenever the overrides or records change
}

// NewStore returns a Store that continues from what Active and Records returned in an earlier process.
func NewStore(active, records desired.Overrides, log *slog.Logger) *Store {
	store := &Store{log: log}
	// Records appends the dropped overrides, which are the only entries there that look active.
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

// Records returns everything that has to be saved apart from the active overrides: revoked overrides, maintenance
// requests, and the overrides that rolling back the last reload would restore.
func (store *Store) Records() desired.Overrides {
	if len(store.dropped) == 0 {
		return store.records
	}
	return slices.Concat(store.records, store.dropped)
}

// Shared returns what to send to the other node: the active overrides, revoked overrides and maintenance requests,
// except those that are limited to this node.
func (store *Store) Shared() desired.Overrides { return store.all().Shared() }

// Revision returns a counter that increases whenever the Store's overrides or records change.
func (store *Store) Revision() uint64 { return store.revision }

func (store *Store) all() desired.Overrides { return slices.Concat(store.active, store.records) }

// set replaces the active overrides with next. Revoked overrides and maintenance requests in next go to the records
// instead. Where an existing record has the same subject as an entry in next, the newer one wins.
func (store *Store) set(next desired.Overrides) {
	all, _ := store.records.Merge(next)
	store.active, store.records = all.Split()
	store.revision++
}

// Apply carries out an operator's order to set or revoke an override, where by names the operator. It returns a journal
// event if the order changed an override on this node.
func (store *Store) Apply(v nodeview.View, order api.Order, by string) ([]journal.Event, error) {
	order.Stamp = store.all().NextStamp(v.Now)
	active := store.withoutLoneDrain(v, order)
	next, changed, err := active.Obey(v.Config, order, by, v.Now)
	if err != nil {
		return nil, err
	}
	if !changed {
		if !order.Here { // the other node may have the override, so record an undrain or the like anyway
			revocation := desired.Revocation(v.Config, order, by, v.Now)
			store.set(slices.Concat(store.active, revocation))
		}
		return nil, nil
	}
	store.set(next)
	return []journal.Event{store.Note(v.Config, order, by)}, nil
}

// withoutLoneDrain returns the active overrides that an order should be applied to. Usually that's all of them. But if
// the order drains a real server for the whole pair, and no other running node is known to have that drain, this node's
// existing drain is left out. The order then starts a new drain even if the old one has finished here, and its new
// stamp beats an undrain on the other node.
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

// Note logs that an operator's order was carried out, and returns the journal event for it. It doesn't change the
// Store.
func (store *Store) Note(c *config.Config, order api.Order, by string) journal.Event {
	store.log.Info("override",
		"action", order.Action,
		"service", order.Service,
		"real", order.Real,
		"by", by,
		"reason", order.Reason)
	return eventOf(c, order, by)
}

// Merge adopts the other node's overrides and records where they're unknown here or newer than this node's. It returns
// the resulting journal events, and whether it adopted a record about this node's own maintenance.
func (store *Store) Merge(v nodeview.View, theirs api.Exchange) (events []journal.Event, maintenance bool) {
	clockAhead := theirs.At.Sub(v.Now)
	received := desired.Overrides(theirs.Overrides).Received(v.Config, clockAhead)
	next, adopted := store.all().Merge(received)
	if len(adopted) == 0 {
		return nil, false
	}
	// This has to come before the update, which replaces the requests that were refused.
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
		events = append(events, eventOf(v.Config, order, o.By))
	}
	return events, maintenance
}

func eventOf(c *config.Config, order api.Order, by string) journal.Event {
	e := journal.Event{
		Kind:    journal.KindOperator,
		Subject: order.Action,
		To:      order.Service + " " + order.Real,
		Reason:  order.Reason,
		By:      by,
	}
	if _, real, err := desired.FindReal(c, order.Service, order.Real); err == nil && real.Name != "" {
		e.To = order.Service + " " + real.String()
		e.Name = real.Name
	}
	if order.Action == "weight" {
		e.Detail = fmt.Sprintf("weight %d", order.Weight)
	}
	return e
}

// Draining returns the IPVS services that have a real server with an unfinished drain. The caller reads them from the
// kernel and passes the result to EndDrains.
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

// EndDrains marks a drain as finished if its timeout has passed or r shows that the real server's connections are done.
// The override stays active, so the server stays out of the pool.
func (store *Store) EndDrains(v nodeview.View, r desired.KernelReading) {
	next, changed := store.active.EndDrains(v.Config, r, v.Roles, v.Now)
	if !changed {
		return
	}
	for i, o := range next {
		justEnded := o != store.active[i]
		if justEnded {
			var left any = o.Left
			if o.Uncounted {
				left = "unknown"
			}
			store.log.Info("drained",
				"service", o.Service,
				"real", o.Real,
				"connections_left", left,
				"took", v.Now.Sub(o.At).Round(time.Millisecond))
		}
	}
	store.active = next
	store.revision++
}
