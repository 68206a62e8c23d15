package status

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

func TestLastFailureComesFromTheEvents(t *testing.T) {
	takeover := func(age time.Duration, to string) journal.Event {
		move := &journal.Move{To: to, Cause: "x"}
		return journal.Event{Kind: journal.KindTakeover, At: noon.Add(-age), Move: move, Gained: to == "lvs1"}
	}
	stored := journal.Event{Kind: journal.KindTakeover, At: noon, Reason: "took over from lvs2 after a failure: x"}
	drilled := takeover(0, "lvs1")
	drilled.Move.Kind = journal.MoveDrill
	drilled.Move.Request = journal.Request{Command: "drill node", Node: "lvs2"}
	drill := func(what string) journal.Event {
		return journal.Event{Kind: journal.KindDrill, At: noon, Subject: "node", To: what}
	}
	began, undone := drill(journal.DrillBegan), drill(journal.DrillTakenBack)
	const died = "lvs1 died as master"
	master := journal.Event{Kind: journal.KindTransition, To: string(vrrpstate.Master)}
	backup := journal.Event{Kind: journal.KindTransition, To: string(vrrpstate.Backup)}
	start := journal.Event{Kind: journal.KindStart, At: noon, To: journal.NodeStarted}
	verdict := func(from, to api.PairState) journal.Event {
		reason := "The pair is " + string(to) + "."
		return journal.Event{Kind: journal.KindPair, At: noon, From: string(from), To: string(to), Reason: reason}
	}
	outage := verdict(api.PairOK, api.PairNotServed)
	recovery := verdict(api.PairNotServed, api.PairOK)
	type events = []journal.Event
	tests := map[string]struct {
		events events
		want   string
	}{
		"within a day":    {events{takeover(23*time.Hour, "lvs1")}, "lvs1 took over, because x"},
		"before that":     {events{takeover(25*time.Hour, "lvs1")}, ""},
		"the old master":  {events{takeover(0, "lvs2")}, "lvs2 took over, because on lvs1"},
		"no successor":    {events{takeover(0, "")}, "lvs1 gave up the master role"},
		"a dead master":   {events{takeover(time.Hour, "lvs1"), master, start}, died},
		"an older event":  {events{stored}, "lvs1 " + stored.Reason},
		"a drill there":   {events{drilled}, "during haldir drill node on lvs2, lvs1 took over"},
		"a drill here":    {events{master, began, undone, start}, "a drill killed lvs1"},
		"after a drill":   {events{master, began, start, master, start}, died},
		"their drill":     {events{master, drill(journal.DrillElsewhere), start}, died},
		"a dead backup":   {events{master, backup, start}, ""},
		"a planned start": {events{master, {Kind: journal.KindStop}, start}, ""},
		"an outage":       {events{takeover(time.Hour, "lvs1"), outage, recovery}, "an outage"},
		"a slow start":    {events{verdict("", api.PairNotServed), recovery}, ""},
		"a lost backup":   {events{verdict(api.PairOK, api.PairNotRedundant)}, ""},
		"an upgrade":      {events{master, {Kind: journal.KindStart, At: noon}}, ""},
	}
	for name, test := range tests {
		v := healthyView()
		v.Events = test.events
		got := ""
		if failure := v.Status().LastFailure; failure != nil {
			got = failure.Text
		}
		unwanted := test.want == "" && got != ""
		if unwanted || !strings.HasPrefix(got, test.want) {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}

func TestAnOutageClaimsOnlyALengthThatWeKnow(t *testing.T) {
	verdict := func(from, to api.PairState) journal.Event {
		reason := "Verdict " + string(to) + "."
		e := journal.Event{Kind: journal.KindPair, At: noon, From: string(from), To: string(to), Reason: reason}
		if from != "" {
			e.LastedMS = 24_000
		}
		return e
	}
	const ok, down, cutOff = api.PairOK, api.PairNotServed, api.PairCutOff
	outage, recovery := verdict(ok, down), verdict(down, ok)
	longAgo, untimed := outage, recovery
	longAgo.At = noon.Add(-30 * time.Hour)
	untimed.LastedMS = 0
	rounded := recovery
	rounded.LastedMS = 119_000
	start := journal.Event{Kind: journal.KindStart, At: noon, To: journal.NodeStarted}
	upgrade := journal.Event{Kind: journal.KindStart, At: noon}
	takeover := journal.Event{Kind: journal.KindTakeover, At: noon, Gained: true}
	takeover.Move = &journal.Move{To: "lvs1", Cause: "x"}
	const (
		quote     = `. The verdict was "Verdict not served"`
		lasted    = "an outage that lasted 24 s" + quote
		atLeast   = "an outage that lasted at least 24 s" + quote
		restarted = "an outage of unknown length, because haldir was restarted during it" + quote
	)
	type events = []journal.Event
	tests := map[string]struct {
		events events
		want   string
	}{
		"over":               {events{outage, recovery}, lasted},
		"rounded down":       {events{outage, rounded}, "an outage that lasted at least 1 min" + quote},
		"no end yet":         {events{outage}, "an outage began" + quote},
		"longer than a day":  {events{longAgo, recovery}, lasted},
		"a partial recovery": {events{outage, verdict(down, api.PairNotRedundant), verdict(api.PairNotRedundant, ok)}, lasted},
		"then cut off":       {events{outage, verdict(down, cutOff), verdict(cutOff, ok)}, atLeast},
		"cut off before":     {events{verdict(cutOff, down), recovery}, atLeast},
		"an upgrade":         {events{outage, upgrade, verdict("", down), recovery}, lasted},
		"a restart":          {events{outage, {Kind: journal.KindStop, At: noon}, start, verdict("", ok)}, restarted},
		"a crash":            {events{outage, start, verdict("", down), recovery}, restarted},
		"a later restart":    {events{outage, recovery, start}, lasted},
		"an older journal":   {events{outage, untimed}, "an outage of unknown length" + quote},
		"ended by takeover":  {events{outage, takeover, recovery}, lasted + ". Then lvs1 took over"},
		"only a takeover":    {events{outage, recovery, takeover}, "lvs1 took over, because x"},
	}
	for name, test := range tests {
		v := healthyView()
		v.Events = test.events
		if got := v.Status().LastFailure; got == nil || got.Text != test.want {
			t.Errorf("%s: got %+v, want %q", name, got, test.want)
		}
	}
}
