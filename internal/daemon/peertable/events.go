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

// sharedKinds are the kinds of events that other directors can request. These are the events that can affect clients.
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

// WantEvents asks the other directors for their events since the given time, until it is called with the zero time.
func (t *Table) WantEvents(since, now time.Time) {
	newRequest := t.out.eventsWantedSince.IsZero() && !since.IsZero()
	if newRequest {
		t.due = now
	}
	t.out.eventsWantedSince = since
}

// EventsOfOthers returns the events that the other directors have sent. They send the age of each event, so that
// their clocks do not matter. The result complete is true if all of them have answered since the time asked.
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

// eventsOf returns the events of another director, with their times converted to this node's clock.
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

// period returns a value for the fields EventsWantedMS and EventsCoveredMS of a message. It is never zero, which would
// mean that the field is not set.
func period(since, now time.Time) int64 {
	milliseconds := max(now.Sub(since).Milliseconds(), 1)
	return min(milliseconds, peermsg.MaxEventsWantedMS)
}

// addEvents adds the events that other directors have requested to a message. It also adds this node's own request for
// events.
func (t *Table) addEvents(m *peermsg.Message, v nodeview.View, own *Own, now time.Time) {
	if since := t.out.eventsWantedSince; !since.IsZero() {
		m.EventsWantedMS = period(since, now)
	}
	var since time.Time // the earliest time that a director has requested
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
