package pairsync

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/handover"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/override"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// overrides implements Shared for real server overrides (drain, disable and weight) and for maintenance requests.
type overrides struct{ syncer *Syncer }

// Export implements Shared. It adds the overrides and maintenance records that apply to the whole pair.
func (o overrides) Export(ctx context.Context, to *api.Exchange, _ api.Exchange) error {
	return o.syncer.node.Visit(ctx, func(_ nodeview.View, store *override.Store) error {
		to.Overrides = store.Shared()
		return nil
	})
}

// Merge implements Shared. Besides adopting newer records, it remembers the other node's progress with each drain, and
// acts on any new request about this node's maintenance mode.
func (o overrides) Merge(ctx context.Context, theirs api.Exchange, _ bool) error {
	return o.syncer.node.Visit(ctx, func(v nodeview.View, store *override.Store) error {
		drains := slicesx.Filter(theirs.Overrides, func(o desired.Override) bool {
			return o.What == api.OverrideDrain
		})
		clockOffset := theirs.At.Sub(v.Now)
		received := desired.Overrides(drains).Received(v.Config, clockOffset)
		o.syncer.drains.Store(theirs.Node, received)

		events, maintenance := store.Merge(v, theirs)
		o.syncer.record(events)
		if maintenance {
			o.syncer.followMaintenance(v, store)
		}
		return nil
	})
}

// DrainElsewhere returns a real server drain with its progress as the other nodes report it, for use on a node that
// doesn't have the connections itself. It also returns the result of the last sync with each node. If the drain only
// applies to this node, or there are no other nodes, it returns the drain unchanged.
func (p *Syncer) DrainElsewhere(drain desired.Override) (api.Override, []api.Partnership) {
	others := p.last.Load().results
	if drain.Here || len(others) == 0 {
		return drain.Override, nil
	}
	drain.Ended = time.Time{}
	drain.Left = 0
	drain.Uncounted = false
	for _, other := range others {
		stored, _ := p.drains.Load(other.Node)
		theirs, _ := stored.(desired.Overrides)
		for _, o := range theirs {
			sameServer := o.Service == drain.Service && o.Real == drain.Real
			hasEnded := o.Stamp >= drain.Stamp && !o.Ended.IsZero()
			if sameServer && hasEnded {
				drain.Ended = o.Ended
				drain.Until = o.Until // from the same node as Ended, so that both times use the same clock
				drain.Left = max(drain.Left, o.Left)
				drain.Uncounted = drain.Uncounted || o.Uncounted
			}
		}
	}
	return drain.Override, others
}

// RequestMaintenance asks another node to turn its maintenance mode on or off, and waits for the answer. That node
// makes the decision, because only it knows whether another node can take over. If it can't be reached, the result's
// Later field says why, and the node gets the most recent request when it's back.
func (p *Syncer) RequestMaintenance(
	ctx context.Context, request api.MaintenanceRequest,
) (api.MaintenanceResult, error) {
	var result api.MaintenanceResult
	request, err := handover.Validate(request)
	if err != nil {
		return result, err
	}

	err = p.node.Visit(ctx, func(v nodeview.View, _ *override.Store) error {
		switch {
		case v.Stopping:
			return nodeview.ErrStopping
		case !p.Keyed():
			why := p.whyNoKey("this node has no pair key")
			return api.Invalid("the command has to be run on %s, because %s", request.Node, why)
		case request.Force:
			return api.Invalid("force is possible only on %s itself", request.Node)
		case !slices.Contains(v.Nodes, request.Node):
			return api.Invalid("no priority names a node %q", request.Node)
		}
		return nil
	})
	if err != nil {
		return result, err
	}
	if request.Linger != nil {
		done, err := p.OrderLinger(ctx, request.Node, request.Linger)
		if err != nil {
			return result, err
		}
		defer done()
	}

	var stamp int64
	by := p.operatorName(ctx)
	err = p.node.Visit(ctx, func(v nodeview.View, store *override.Store) error {
		o := api.Override{By: by, At: v.Now, Reason: request.Reason}
		if request.For > 0 {
			o.Until = o.At.Add(request.For.Duration())
		}
		stamp = store.RecordMaintenance(request.Node, request.On, o)
		return nil
	})
	if err != nil {
		return result, err
	}

	partners := p.ExchangeAll(ctx)
	there, asked := findPartner(partners, request.Node)
	if !asked {
		there.Problem = notAsked
	}
	if there.Problem != "" {
		to := "off"
		if request.On {
			to = "on"
		}
		p.env.Record(journal.Event{
			Kind:    journal.KindOperator,
			Subject: "maintenance of " + request.Node,
			By:      by,
			To:      to + " as soon as it can be reached",
			Reason:  request.Reason,
			Detail:  there.Problem,
		})
		result.Later = there.Problem
		if request.Linger != nil {
			result.Later += " (--linger won't apply then)"
		}
		return result, nil
	}

	answer, err := p.awaitAnswer(ctx, request.Node, stamp)
	if err != nil {
		return result, fmt.Errorf("waiting for %s: %w", request.Node, err)
	}
	inMaintenance := !answer.Revoked // a revoked record means that the maintenance is off
	result.Done = inMaintenance == request.On
	if !result.Done {
		result.Refused = answer.Reason
	} else if request.On {
		result.Maintenance = &api.Maintenance{
			Since:  answer.At,
			By:     api.Caller{User: by},
			Reason: answer.Reason,
			Until:  answer.Until,
		}
	}
	return result, nil
}

// awaitAnswer waits for the named node to answer the maintenance request with the given stamp, which it does by
// publishing a maintenance record with a higher stamp. It returns that record.
func (p *Syncer) awaitAnswer(ctx context.Context, name string, stamp int64) (answer desired.Override, err error) {
	for {
		var seen nodeview.View
		err = p.node.Visit(ctx, func(v nodeview.View, store *override.Store) error {
			answer = store.MaintenanceOf(name)
			seen.Changed = v.Changed
			return nil
		})
		if err != nil {
			return answer, err
		}
		if answer.Stamp > stamp {
			return answer, nil
		}
		if err := seen.AwaitChange(ctx); err != nil {
			return answer, err
		}
	}
}

// resumeMaintenance runs at startup, and reconciles this node's actual maintenance mode with the maintenance record
// that it shares with the other nodes. It must be called inside Node.Visit.
func (p *Syncer) resumeMaintenance(v nodeview.View, store *override.Store) {
	record := store.MaintenanceOf(v.Config.Node)
	inMaintenance := v.Maintenance != nil
	switch {
	case record.Waits(): // a crash kept this node from acting on the request
		p.followMaintenance(v, store)
	case isRenamed(v, store): // reinstateRenamed is about to end the maintenance
	case record.Followed() != inMaintenance: // the maintenance file was added or removed while haldir was down
		p.answer(v, store, api.Override{})
	}
}

// followMaintenance turns this node's maintenance mode on or off in the background to match its shared maintenance
// record. The record may be a request from another node, or this node's own state that it lost along with its state
// directory. If the change is refused, it tells the other nodes why. It must be called inside Node.Visit.
func (p *Syncer) followMaintenance(v nodeview.View, store *override.Store) {
	record := store.MaintenanceOf(v.Config.Node)
	inMaintenance := v.Maintenance != nil
	upToDate := !record.Waits() && record.Followed() == inMaintenance
	if upToDate {
		return
	}
	request := api.MaintenanceRequest{On: !record.Revoked, Reason: record.Reason}
	if !record.Until.IsZero() && request.On {
		left := max(0, record.Until.Sub(v.Now))
		request.For = api.MillisecondsOf(left)
		request.On = request.For > 0
	}
	p.env.Go(func() {
		ctx, cancel := context.WithTimeout(p.env.As(record.By), api.HandoverBound)
		defer cancel()
		result, err := p.Maintenance(ctx, request)
		if errors.Is(err, handover.ErrCalledOff) {
			return // the newer request is answered instead
		}
		if err != nil {
			result.Refused = err.Error()
		}
		if result.Refused == "" {
			return
		}

		failed := func(h api.Handover) bool { return h.Problem != "" }
		if first, found := slicesx.Find(result.Handovers, failed); found {
			result.Refused += fmt.Sprintf(" (%s: %s)", first.Router, first.Problem)
		}
		p.env.Log.Warn("maintenance refused", "by", record.By, "reason", result.Refused)
		p.env.Record(journal.Event{
			Kind:    journal.KindOperator,
			Subject: "maintenance",
			To:      "refused",
			By:      record.By,
			Detail:  result.Refused,
		})
		_ = p.node.Visit(p.env.Background, func(v nodeview.View, store *override.Store) error {
			p.answer(v, store, api.Override{By: record.By, Reason: result.Refused})
			return nil
		})
	})
}

// answer records whether this node is in maintenance mode and starts a sync to tell the other nodes. o may name the
// operator and give the reason for a refusal. It must be called inside Node.Visit.
func (p *Syncer) answer(v nodeview.View, store *override.Store, o api.Override) {
	o.At = v.Now
	o.Ended = v.Now
	inMaintenance := v.Maintenance != nil
	store.RecordMaintenance(v.Config.Node, inMaintenance, o)
	p.Wake()
}
