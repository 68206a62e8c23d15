package drill

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/drill/report"
)

// lvs1 is killed, and lvs2 takes over.
func TestTimelineHasEventsOfBothNodes(t *testing.T) {
	at := func(ms int) time.Time { return begin.Add(time.Duration(ms) * time.Millisecond) }
	before := healthyStatus()
	before.Directors[0].Routers = []api.PeerRouter{{Name: "edge", State: "backup"}}
	got := timeline("lvs1", nodeFault, runState{
		began:   at(0),
		before:  before,
		moments: []Moment{{At: at(100), Step: Begun}, {At: at(101), Step: Done}, {At: at(6000), Step: Undone}},
		events: []api.OtherEvents{
			{
				Node: "lvs1",
				Events: []journal.Event{
					{At: at(50), Kind: journal.KindDrill, Subject: "node", To: "began"},
					{At: at(7000), Kind: journal.KindTransition, Subject: "edge", To: "master", Reason: "higher priority"},
				},
			},
			{
				Node: "lvs2",
				Events: []journal.Event{
					{At: at(400), Kind: journal.KindTransition, Subject: "edge", To: "master", Reason: "master silent"},
					{At: at(402), Kind: journal.KindIPVS, To: "changed", Detail: "add service 192.0.2.100:80/tcp"},
					{At: at(410), Kind: journal.KindNotify, Subject: "edge", To: "master", Detail: "told to /etc/notify in 5ms"},
				},
			},
		},
		captured: []report.Moment{
			{At: at(401), Node: "lvs2", Kind: report.Advert},
			{At: at(401), Node: "lvs2", Kind: report.Role, To: "master"},
		},
	})
	type moment struct {
		at   time.Time
		node string
		kind report.Kind
		to   string
	}
	want := []moment{
		{at(0), "lvs1", report.Role, "master"},
		{at(0), "lvs2", report.Role, "backup"},
		{at(100), "lvs1", report.Injected, ""},
		{at(101), "lvs1", report.Role, "dead"},
		{at(400), "lvs2", report.Role, "master"},
		{at(401), "lvs2", report.Advert, ""},
		{at(402), "lvs2", report.IPVS, ""},
		{at(410), "lvs2", report.Notification, ""},
		{at(6000), "lvs1", report.Restored, ""},
		{at(7000), "lvs1", report.Role, "master"},
	}
	if len(got) != len(want) {
		t.Fatalf("the timeline is %+v, want %+v", got, want)
	}
	for i, w := range want {
		m := moment{got[i].At, got[i].Node, got[i].Kind, got[i].To}
		if m != w {
			t.Errorf("moment %d is %+v, want %+v", i, m, w)
		}
	}
}

func TestDrillWaitsForServiceManager(t *testing.T) {
	killed := begin
	tests := []struct {
		name  string
		tried time.Time
		after time.Duration
		want  time.Duration // how long the drill waits
	}{
		{"no attempt", killed.Add(-time.Hour), 6 * time.Second, -time.Second},
		{"no attempt yet", killed.Add(-time.Hour), time.Second, 4 * time.Second},
		{"an attempt", killed.Add(time.Second), 6 * time.Second, reviveTimeout},
	}
	for _, test := range tests {
		now := killed.Add(test.after)
		deadline := managerDeadline(killed, test.tried, now)
		if got := deadline.Sub(now); got != test.want {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
	}
}
