package director

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// orderMaintenance passes an order on to another node. That node decides whether it follows the order, because only it
// knows whether another node can take over. If that node cannot be reached, it gets the most recent order later.
func (d *Director) orderMaintenance(ctx context.Context, request api.MaintenanceRequest) (api.MaintenanceResult, error) {
	var result api.MaintenanceResult
	var stamp int64
	by := d.signature(ctx)
	err := d.doUnlessStopping(ctx, func() error {
		switch {
		case !d.sharing.keyed():
			return api.Invalid("the order has to be given on %s, because %s", request.Node, cmp.Or(d.sharing.problem.Text(), "this node has no pair key"))
		case request.Force:
			return api.Invalid("force is possible only on %s itself", request.Node)
		case !slices.Contains(d.index().nodes, request.Node):
			return api.Invalid("no priority names a node %q", request.Node)
		}
		o := api.Override{By: by, At: time.Now(), Reason: request.Reason}
		if request.For > 0 {
			o.Until = o.At.Add(request.For.Duration())
		}
		stamp = d.recordMaintenance(request.Node, request.On, o)
		return nil
	})
	if err != nil {
		return result, err
	}
	there, asked := slicesx.Find(d.exchangeAll(ctx), func(p api.Partnership) bool { return p.Node == request.Node })
	if !asked {
		there.Problem = notAsked
	}
	if there.Problem != "" {
		to := "off"
		if request.On {
			to = "on"
		}
		d.happened(journal.Event{Kind: journal.KindOperator, Subject: "maintenance of " + request.Node, By: by,
			To: to + " as soon as it can be reached", Reason: request.Reason, Detail: there.Problem})
		result.Later = there.Problem
		return result, nil
	}
	var now desired.Override
	if err := d.awaitChange(ctx, func() bool { now = d.orders.maintenanceOf(request.Node); return now.Stamp > stamp }); err != nil {
		return result, fmt.Errorf("waiting for %s: %w", request.Node, err)
	}
	if result.Done = now.Revoked != request.On; !result.Done {
		result.Refused = now.Reason
	} else if request.On {
		result.Maintenance = &api.Maintenance{Since: now.At, By: api.Caller{User: by}, Reason: now.Reason, Until: now.Until}
	}
	return result, nil
}

// dropWaiting removes orders that still wait for another node but are no longer valid: their time is over, or the pair
// key with which they were given has been removed. The parameter keys lists the IDs of the current keys.
func (d *Director) dropWaiting(keys []string) {
	d.sharing.ids = keys
	now := time.Now()
	kept := slices.DeleteFunc(slices.Clone(d.orders.records), func(o desired.Override) bool {
		e := journal.Event{Kind: journal.KindOperator, Subject: "maintenance of " + o.Real, To: "order dropped"}
		switch {
		case !o.Waits(), o.Real == d.config.Node:
			return false
		case !slices.Contains(keys, o.Key):
			e.Reason = "its pair key is gone"
		case !o.Until.IsZero() && now.After(o.Until):
			e.Reason = "its time is over"
		default:
			return false
		}
		d.happened(e)
		return true
	})
	if len(kept) < len(d.orders.records) {
		d.orders.records = kept
		d.saveSoon()
	}
}

// maintenanceOf returns the last order about the maintenance of a node.
func (o *orders) maintenanceOf(node string) desired.Override {
	last, _ := slicesx.Find(o.records, func(o desired.Override) bool { return o.What == api.OverrideMaintenance && o.Real == node })
	return last
}

// recordMaintenance records an order for a node, or the result of an order for this node, so that the other directors
// get it. It returns the stamp of the record.
func (d *Director) recordMaintenance(node string, on bool, o api.Override) int64 {
	o.What = api.OverrideMaintenance
	record := desired.Override{Real: node, Override: o, Stamp: d.orders.all().NextStamp(o.At), Revoked: !on}
	if record.Waits() && len(d.sharing.ids) > 0 {
		record.Key = d.sharing.ids[0]
	}
	d.orders.set(slices.Concat(d.orders.overrides, desired.Overrides{record}))
	d.saveSoon()
	syncx.Wake(d.sharing.wake)
	return record.Stamp
}

// followMaintenance follows an order that was given on another node.
func (d *Director) followMaintenance() {
	o, now := d.orders.maintenanceOf(d.config.Node), time.Now()
	if !o.Waits() {
		if o.Followed() != (d.maintenance != nil) { // an operator created or removed the maintenance file while haldir was down
			d.recordMaintenance(d.config.Node, d.maintenance != nil, api.Override{At: now, Ended: now})
		}
		return
	}
	request := api.MaintenanceRequest{On: !o.Revoked, Reason: o.Reason}
	if !o.Until.IsZero() && request.On {
		request.For = api.Of(max(0, o.Until.Sub(now)))
		request.On = request.For > 0
	}
	d.parts.Go(func() {
		ctx, cancel := context.WithTimeout(d.background, api.HandoverBound)
		defer cancel()
		ctx = api.WithCaller(ctx, func() api.Caller { return api.Caller{User: o.By} })
		result, err := d.Maintenance(ctx, request)
		if err != nil {
			result.Refused = err.Error()
		}
		if result.Refused == "" {
			return
		}
		d.Log.Warn("maintenance refused", "by", o.By, "reason", result.Refused)
		_ = d.do(d.background, func() {
			now := time.Now()
			d.recordMaintenance(d.config.Node, d.maintenance != nil, api.Override{By: o.By, At: now, Ended: now, Reason: result.Refused})
		})
	})
}
