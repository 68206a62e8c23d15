package peertable

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/timex"
)

// sharedKinds are the kinds of journal events that we send to other nodes on request: those that can affect clients.
var sharedKinds = []journal.Kind{
	journal.KindStart,
	journal.KindStop,
	journal.KindTransition,
	journal.KindHealth,
	journal.KindProcess,
	journal.KindPool,
	journal.KindIPVS,
	journal.KindDrift,
	journal.KindAddress,
	journal.KindRouting,
	journal.KindNotify,
}

// WantEvents makes our messages ask the other nodes for their journal events since the given time. Call it with a zero
// since to stop asking. EventsOfOthers returns the answers.
func (t *Table) WantEvents(since, now time.Time) {
	newRequest := t.out.eventsWantedSince.IsZero() && !since.IsZero()
	if newRequest {
		t.due = now
	}
	t.out.eventsWantedSince = since
}

// EventsOfOthers returns the journal events that the other nodes have sent in response to WantEvents. They send each
// event's age, so their clocks don't have to agree with ours. complete is true if every live node has answered since
// the time asked.
func EventsOfOthers(v nodeview.View, asked time.Time) (all []api.OtherEvents, complete bool) {
	complete = true
	for _, p := range v.Alive() {
		answered := p.EventsCoveredMS > 0 && !p.At.Before(asked)
		complete = complete && answered
		if p.EventsCoveredMS > 0 {
			all = append(all, api.OtherEvents{Node: p.Node, Events: eventsOf(p)})
		}
	}
	return all, complete
}

// eventsOf returns the journal events in another node's message, with their times converted to this node's clock.
func eventsOf(p peermsg.Peer) []journal.Event {
	events := []journal.Event{}
	for _, e := range p.Events {
		ago := time.Duration(e.AgeMicros) * time.Microsecond
		events = append(events, journal.Event{
			At:      p.At.Add(-ago),
			Kind:    journal.Kind(e.Kind),
			Subject: e.Subject,
			From:    e.From,
			To:      e.To,
			Reason:  e.Reason,
			Detail:  e.Detail,
		})
	}
	return events
}

// period returns the milliseconds from since to now, for a message's EventsWantedMS or EventsCoveredMS. The result is
// capped, and it's never zero, because that would mean the field isn't set.
func period(since, now time.Time) int64 {
	milliseconds := max(now.Sub(since).Milliseconds(), 1)
	return min(milliseconds, peermsg.MaxEventsWantedMS)
}

// addEvents adds to m the journal events that other nodes have asked for, and this node's own request for theirs, if
// any.
func (t *Table) addEvents(m *peermsg.Message, v nodeview.View, own *Own, now time.Time) {
	if since := t.out.eventsWantedSince; !since.IsZero() {
		m.EventsWantedMS = period(since, now)
	}
	var since time.Time // how far back any node has asked us to go
	for _, p := range v.Alive() {
		if p.EventsWantedMS > 0 {
			wanted := time.Duration(p.EventsWantedMS) * time.Millisecond
			since = timex.Earlier(since, p.At.Add(-wanted))
		}
	}
	if since.IsZero() {
		return
	}

	m.EventsCoveredMS = period(since, now)
	private := func(e journal.Event) bool { return !slices.Contains(sharedKinds, e.Kind) }
	events := slices.DeleteFunc(own.Events(since), private)
	excess := max(0, len(events)-peermsg.MaxEvents)
	for _, e := range events[excess:] {
		text := func(s string) string { return safetext.Line(s, peermsg.MaxReason) }
		m.Events = append(m.Events, peermsg.Event{
			AgeMicros: now.Sub(e.At).Microseconds(),
			Kind:      string(e.Kind),
			Subject:   text(e.Subject),
			From:      text(e.From),
			To:        text(e.To),
			Reason:    text(e.Reason),
			Detail:    text(e.Detail),
		})
	}
}
