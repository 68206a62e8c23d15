package director

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/notify"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// recallBound is how long a request waits until the journal has read its earlier events.
	recallBound = 2 * time.Second
	// flushBound is how long the journal may take to write its last events.
	flushBound = 2 * time.Second
)

// happened adds an event to the journal. It never blocks, and is safe for concurrent use.
func (d *Director) happened(e journal.Event) {
	if e.At.IsZero() {
		e.At = time.Now()
	}
	d.journal.Add(e)
}

// Events implements api.Backend.
func (d *Director) Events(ctx context.Context, request api.EventsRequest) (api.EventsResult, error) {
	select {
	case <-d.journal.Recalled():
	case <-time.After(recallBound):
	case <-ctx.Done():
		return api.EventsResult{}, ctx.Err()
	}
	wait := time.After(request.Wait)
	var others []api.OtherEvents
	if request.Others {
		others = d.eventsOfOthers(ctx, request.Since)
	}
	for {
		events, changed := d.journal.After(request.After, request.Since)
		if events == nil {
			events = []journal.Event{}
		}
		if len(events) > 0 || request.Wait == 0 {
			return api.EventsResult{Events: events, Others: others}, nil
		}
		select {
		case <-changed:
		case <-wait:
			return api.EventsResult{Events: events}, nil
		case <-ctx.Done():
			return api.EventsResult{}, ctx.Err()
		}
	}
}

func (d *Director) transitionHappened(t vrrp.Transition) {
	if t.From == t.To {
		return
	}
	e := journal.Event{
		At: t.At, Kind: journal.KindTransition, Subject: t.Router, From: t.From.String(), To: t.To.String(), Reason: string(t.Reason),
	}
	if t.Master.IsValid() && t.To != vrrp.Master {
		e.Detail = "master " + t.Master.String()
	}
	d.happened(e)
}

func (d *Director) poolHappened(service string, listen netip.AddrPort, before, now desired.Pool) {
	quiet := func(s desired.PoolState) bool { return s == "" || s == desired.PoolUndecided }
	if quiet(now.State) || quiet(before.State) && now.State == desired.PoolOK {
		return
	}
	e := journal.Event{
		Kind: journal.KindPool, Subject: service, From: string(before.State), To: string(now.State), Reason: listen.String(),
		Detail: fmt.Sprintf("weight %v of %v is up", status.Hundredths(now.Up), status.Hundredths(now.All)),
	}
	if quiet(before.State) {
		e.From = ""
	}
	d.happened(e)
}

// orderEvent returns the event of an operator's order.
func orderEvent(order api.Order, by string) journal.Event {
	e := journal.Event{Kind: journal.KindOperator, Subject: order.Action, To: order.Service + " " + order.Real, Reason: order.Reason, By: by}
	if order.Action == "weight" {
		e.Detail = fmt.Sprintf("weight %d", order.Weight)
	}
	return e
}

func (d *Director) reloadHappened(result api.ReloadResult, request api.ReconfigureRequest, by string) {
	e := journal.Event{At: result.At, Kind: journal.KindReload, To: "applied", By: by, Detail: summary(result.Changes)}
	if request.Previous {
		e.To = "rolled back"
	}
	if result.Until != nil {
		e.Reason = "until " + result.Until.Format(time.TimeOnly) + " unless confirmed"
	}
	if !result.Applied {
		e.To, e.Detail = "refused", result.Errors[0]
	}
	d.happened(e)
}

// summary lists the first few changes, and how many more there are.
func summary(changes []string) string {
	const most = 5
	if len(changes) > most+1 {
		changes = append(slices.Clone(changes[:most]), fmt.Sprintf("and %d more", len(changes)-most))
	}
	return cmp.Or(strings.Join(changes, "; "), "no differences")
}

// recordChildren records the processes of this node, and adds their new restarts to the journal.
func (d *Director) recordChildren(now supervisor.Children) {
	for _, c := range now.Children {
		if last := d.children.Of(c.Role); !last.Since.IsZero() && c.Restarts > last.Restarts {
			d.happened(journal.Event{
				At: c.Since, Kind: journal.KindProcess, Subject: string(c.Role), To: "restarted", Reason: c.LastExit,
				Detail: fmt.Sprintf("it was down for %v", c.Down.Round(time.Millisecond)),
			})
		}
	}
	d.children = now
}

// notified adds the result of a notification to the journal.
func (d *Director) notified(e notify.Event, r notify.Report) {
	d.happened(journal.Event{
		At: r.At, Kind: journal.KindNotify, Subject: e.Subject.String(), To: string(r.State), Reason: r.Problem,
		Detail: fmt.Sprintf("sent to %s in %v", strings.Join(r.To, ", "), r.Took.Round(time.Millisecond)),
	})
}

// NoteDrill implements api.Backend.
func (d *Director) NoteDrill(ctx context.Context, note api.DrillNote) (api.DrillNote, error) {
	if note.Fault == "" || note.What == "" {
		return note, api.Invalid("a drill note needs fault and what")
	}
	d.happened(journal.Event{Kind: journal.KindDrill, Subject: note.Fault, To: note.What, Detail: note.Detail, By: api.CallerOf(ctx).String()})
	return note, nil
}

const (
	// othersBound is how long to wait for the events of other directors. Each one sends a message
	// every second, and some may be lost.
	othersBound = 3 * time.Second
	// othersEvery is how often to check whether these events have arrived.
	othersEvery = 50 * time.Millisecond
)

// sharedKinds are the kinds of events that other directors can request. These are the events that can affect clients.
var sharedKinds = []journal.Kind{
	journal.KindStart, journal.KindStop, journal.KindTransition, journal.KindHealth, journal.KindProcess, journal.KindPool,
	journal.KindIPVS, journal.KindDrift, journal.KindAddress, journal.KindRouting, journal.KindNotify,
}

// eventsOfOthers asks the other directors for their events since the given time. They send the age of each
// event, so that their clocks do not matter.
func (d *Director) eventsOfOthers(ctx context.Context, since time.Time) (all []api.OtherEvents) {
	ctx, cancel := context.WithTimeout(ctx, othersBound)
	defer cancel()
	asked := time.Now()
	defer func() { _ = d.do(context.WithoutCancel(ctx), func() { d.peers.wants = time.Time{} }) }()
	for again := false; ; again = true {
		complete := true
		err := d.do(ctx, func() {
			now := time.Now()
			d.peers.wants, all = since, nil
			if !again {
				d.sendToPeers(now)
			}
			for _, p := range d.alive(now) {
				complete = complete && p.Tells > 0 && !p.At.Before(asked)
				if p.Tells > 0 {
					all = append(all, api.OtherEvents{Node: p.Node, Events: eventsOf(p)})
				}
			}
		})
		if complete || err != nil || syncx.Sleep(ctx, othersEvery) != nil {
			return all
		}
	}
}

// eventsOf returns the events of another director, with their times converted to this node's clock.
func eventsOf(p peer.Peer) []journal.Event {
	events := []journal.Event{}
	for _, e := range p.Events {
		events = append(events, journal.Event{
			At: p.At.Add(-time.Duration(e.Ago) * time.Microsecond), Kind: journal.Kind(e.Kind),
			Subject: e.Subject, From: e.From, To: e.To, Reason: e.Reason, Detail: e.Detail,
		})
	}
	return events
}

// addEvents adds the events that other directors have requested to a message. It also adds this node's own request for
// events.
func (d *Director) addEvents(m *peer.Message, now time.Time) {
	if since := d.peers.wants; !since.IsZero() {
		m.Wants = min(max(now.Sub(since).Milliseconds(), 1), peer.MaxWants)
	}
	var since time.Time // the earliest time that a director has requested
	for _, p := range d.alive(now) {
		if p.Wants > 0 {
			since = desired.Earlier(since, p.At.Add(-time.Duration(p.Wants)*time.Millisecond))
		}
	}
	if since.IsZero() {
		return
	}
	m.Tells = min(max(now.Sub(since).Milliseconds(), 1), peer.MaxWants)
	events, _ := d.journal.After(0, since)
	events = slices.DeleteFunc(events, func(e journal.Event) bool { return !slices.Contains(sharedKinds, e.Kind) })
	for _, e := range events[max(0, len(events)-peer.MaxEvents):] {
		text := func(s string) string { return safetext.Line(s, peer.MaxReason) }
		m.Events = append(m.Events, peer.Event{
			Ago: now.Sub(e.At).Microseconds(), Kind: string(e.Kind),
			Subject: text(e.Subject), From: text(e.From), To: text(e.To), Reason: text(e.Reason), Detail: text(e.Detail),
		})
	}
}
