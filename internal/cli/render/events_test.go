package render

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
)

// eventTime returns a time shortly after noon.
func eventTime(seconds int) time.Time { return time.Date(2030, 1, 2, 12, 0, seconds, 0, time.Local) }

func own(events []journal.Event) []api.OtherEvents { return []api.OtherEvents{{Events: events}} }

func TestMoveIsOneRowWithItsCauseFirst(t *testing.T) {
	change := func(second int, from, to, reason string) journal.Event {
		at := eventTime(second)
		return journal.Event{At: at, Kind: journal.KindTransition, Subject: "web", From: from, To: to, Reason: reason}
	}
	failure := func(second int, routers, to string) journal.Event {
		e := journal.Event{At: eventTime(second), Kind: journal.KindTakeover, Subject: routers, Gained: to == "web1"}
		e.Move = &journal.Move{Routers: strings.Split(routers, ","), To: to, Cause: "nginx is down"}
		return e
	}
	const lost, gained = "web2", "web1"
	leaves := change(0, "master", "leaving", "maintenance")
	yields := change(0, "master", "backup", "higher priority heard")
	tests := map[string]struct {
		events []journal.Event
		want   string
	}{
		"preempted": {[]journal.Event{yields, failure(1, "web", lost)}, `
12:00:00.000  -> backup       web: nginx is down, so web2 took over`},
		"taken over": {[]journal.Event{change(0, "backup", "master", "resigned"), failure(3, "web", gained)}, `
12:00:00.000  -> master       web: nginx is down, so this node took over`},
		"no successor": {
			[]journal.Event{leaves, change(9, "leaving", "backup", ""), failure(9, "web", "")}, `
12:00:00.000  -> backup       web: nginx is down, so this node gave up the master role`},
		"planned": {[]journal.Event{leaves, change(1, "leaving", "backup", "successor heard")}, `
12:00:00.000  -> backup       web: maintenance (successor heard after 1s)`},
		"a failed handover": {[]journal.Event{leaves, change(4, "leaving", "master", "no successor heard")}, `
12:00:00.000  -> leaving      web: maintenance
12:00:04.000  -> master       web: no successor heard`},
		"an earlier move": {[]journal.Event{yields, failure(30, "web", lost)}, `
12:00:00.000  -> backup       web: higher priority heard
12:00:30.000  takeover        web: nginx is down, so web2 took over`},
		"the opposite move": {[]journal.Event{yields, failure(1, "web", gained)}, `
12:00:00.000  -> backup       web: higher priority heard
12:00:01.000  takeover        web: nginx is down, so this node took over`},
		"a missing transition": {[]journal.Event{yields, failure(1, "db,web", lost)}, `
12:00:00.000  -> backup       web: nginx is down, so web2 took over
12:00:01.000  takeover        db,web: nginx is down, so web2 took over`},
	}
	for name, test := range tests {
		_, got, _ := strings.Cut(new(EventTable).Add(own(test.events), 120, noColour), ")") // after the heading
		if got != test.want+"\n" {
			t.Errorf("%s: got%swant%s", name, got, test.want)
		}
	}
}

func TestEventsWrapInTheirColumnUnderTheirDay(t *testing.T) {
	const day = 24 * 60 * 60
	events := []journal.Event{
		{At: eventTime(0), Kind: journal.KindPair, To: "ok", Reason: "OK: web1 serves,  web2 can take over."},
		{At: eventTime(1), Kind: journal.KindReload, To: "applied", By: "alice"},
		{At: eventTime(day), Kind: journal.KindStop, Subject: "web1"},
	}
	want := strings.ReplaceAll(`Wednesday, 2030-01-02 (ZONE)
12:00:00.000  verdict         OK: web1 serves, web2 can take
                              over.
12:00:01.000  reload          applied, by alice
Thursday, 2030-01-03 (ZONE)
12:00:00.000  stop            web1
`, "ZONE", eventTime(0).Format("MST"))
	for _, p := range []Paint{noColour, inColour} {
		var table EventTable
		got := table.Add(own(events[:1]), 60, p) + table.Add(own(events[1:]), 60, p)
		if uncoloured(got) != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
	}
}
