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
	takeover := func(age time.Duration, move string) journal.Event {
		return journal.Event{Kind: journal.KindTakeover, At: noon.Add(-age), Reason: move + " after a failure: x"}
	}
	master := journal.Event{Kind: journal.KindTransition, To: vrrpstate.Master}
	backup := journal.Event{Kind: journal.KindTransition, To: vrrpstate.Backup}
	start := journal.Event{Kind: journal.KindStart, At: noon, To: NodeStarted}
	verdict := func(from, to api.PairState) journal.Event {
		return journal.Event{Kind: journal.KindPair, At: noon, From: from, To: to, Reason: "The pair is " + to + "."}
	}
	outage := verdict(api.PairOK, api.PairNotServed)
	recovery := verdict(api.PairNotServed, api.PairOK)
	type events = []journal.Event
	tests := map[string]struct {
		events events
		want   string
	}{
		"within a day":    {events{takeover(23*time.Hour, "took over from lvs2")}, "lvs1 took over, because x"},
		"before that":     {events{takeover(25*time.Hour, "took over from lvs2")}, ""},
		"the old master":  {events{takeover(0, "gave up the master role to lvs2")}, "lvs2 took over, because on lvs1"},
		"no successor":    {events{takeover(0, "gave up the master role")}, "lvs1 gave up the master role"},
		"a dead master":   {events{takeover(time.Hour, "took over"), master, start}, "lvs1 started again"},
		"a dead backup":   {events{master, backup, start}, ""},
		"a planned start": {events{master, {Kind: journal.KindStop}, start}, ""},
		"an outage":       {events{takeover(time.Hour, "took over"), outage, recovery}, "The pair is not served"},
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
