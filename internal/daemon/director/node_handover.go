package director

import (
	"context"
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/handover"
	"github.com/haldir-lb/haldir/internal/daemon/linger"
	"github.com/haldir-lb/haldir/internal/daemon/resource"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

// handoverNode implements handover.Node, through which the handover procedures reach the director from outside the
// loop. That interface documents the methods.
type handoverNode struct{ d *Director }

func (n handoverNode) Snapshot(ctx context.Context) (s handover.Snapshot, err error) {
	d := n.d
	err = d.do(ctx, func() {
		v := d.view(time.Now()).Clone()
		s = handover.Snapshot{
			View:      v,
			Inputs:    d.eligibilityInputs(v).TrustedOnly(),
			Resources: d.resources.Reports(),
			Lingers:   d.lingers.State,
			Announced: make(map[string]time.Time),
		}
		for i := range v.Routers {
			router := &v.Routers[i]
			s.Announced[router.Name] = d.roles.announced(router, v.Now)
		}
	})
	return s, err
}

func (n handoverNode) Leave(ctx context.Context, blocks []string, l resource.Leave) (stay func(), err error) {
	d := n.d
	stay = func() {
		d.doUnlessEnded(func() { d.resources.Stay(blocks, l.Cause, time.Now()) })
	}
	err = d.do(ctx, func() {
		v := d.view(time.Now())
		d.resources.Leave(v, blocks, l)
	})
	return stay, err
}

func (n handoverNode) CopyConnections(ctx context.Context) error { return n.d.copyBeforeHandover(ctx) }

func (n handoverNode) CountConnections(ctx context.Context, routers []config.VRRP) (map[string]linger.Open, error) {
	return countByRouter(ctx, n.d.Host, n.d.reloader.State().Config, routers)
}

func (n handoverNode) Resign(ctx context.Context, routers []string, by peermsg.Initiator) error {
	record := func() { n.d.elections.Cede(routers, by, time.Now()) }
	return n.request(ctx, speaker.KindHandover, routers, record)
}

func (n handoverNode) Reclaim(ctx context.Context, routers []string) error {
	record := func() { n.d.roles.reclaim(routers) }
	return n.request(ctx, speaker.KindReclaim, routers, record)
}

func (n handoverNode) ForcePreemption(ctx context.Context, routers []string) (undo func(), err error) {
	d := n.d
	set := func(routers []string) { d.elections.TakeBack(routers, time.Now()) }
	undo = func() {
		d.doUnlessEnded(func() { set(nil) })
	}
	err = d.do(ctx, func() { set(routers) })
	return undo, err
}

// request sends the speaker a handover or reclaim message (depending on kind) for the routers, after calling record in
// the same turn of the loop. It fails if the node is stopping.
func (n handoverNode) request(ctx context.Context, kind string, routers []string, record func()) error {
	err := n.d.doUnlessStopping(ctx, func() error {
		record()
		return n.d.Speaker.Send(kind, "", speaker.Handover{Routers: routers})
	})
	if err != nil {
		return fmt.Errorf("sending a request to the speaker: %w", err)
	}
	return nil
}

func (n handoverNode) Exclude(ctx context.Context, m *api.Maintenance) error {
	d := n.d
	by := api.CallerOf(ctx).String()
	return d.doUnlessStopping(ctx, func() error {
		now := time.Now()
		record := api.Override{By: by, At: now, Ended: now}
		e := journal.Event{Kind: journal.KindOperator, Subject: "maintenance", To: "off", By: by}
		on := m != nil
		if on {
			record.Reason = m.Reason
			record.Until = m.Until
			e.To = "on"
			e.Detail = m.Reason
		}
		d.maintenance = m
		d.overrides.RecordMaintenance(d.index.Config.Node, on, record)
		d.pairSync.Wake()
		d.record(e)
		d.Log.Info("maintenance "+e.To, "node", d.index.Config.Node, "by", by)
		return nil
	})
}

func (n handoverNode) AwaitHost(ctx context.Context) (apply.Outcome, error) {
	return n.d.awaitHost(ctx)
}

func (n handoverNode) SpeakerState(ctx context.Context) (speaker.State, error) {
	return n.d.speakerState(ctx, speakerStepTimeout)
}
