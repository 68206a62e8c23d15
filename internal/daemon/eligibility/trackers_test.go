package eligibility

import (
	"fmt"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

func failing(trackers ...string) Member {
	return Member{Trackers: peermsg.Failing, DownTrackers: hindrance.NamesOf(trackers...)}
}

func TestTrackerThatFailsOnlyOnTheSuccessorIsARisk(t *testing.T) {
	r := Router{Trackers: []config.Tracker{
		{Label: "proxy", Kind: config.TrackScript, Weight: -60},
		{Label: "readable", Kind: config.TrackCheck, Check: &config.Check{Port: 8008}},
		{Label: "replica", Kind: config.TrackCheck, Check: &config.Check{Port: 8008}, Weight: 60},
	}}
	passing := Member{Trackers: peermsg.Passing}
	tests := map[string]struct {
		from, to Member
		want     string
	}{
		"all pass":                   {passing, passing, "[]"},
		"a script":                   {passing, failing("proxy"), "[proxy is down]"},
		"perhaps a preference":       {passing, failing(), "[]"},
		"a master that fails":        {failing("proxy"), failing("uplink"), "[]"},
		"a master with an outage":    {Member{Trackers: peermsg.Passing, Outage: "a closed port"}, failing("uplink"), "[]"},
		"a master without messages":  {Member{}, failing("proxy"), "[]"},
		"a preference":               {passing, failing("replica"), "[]"},
		"a preference and a script":  {passing, failing("replica", "proxy"), "[proxy is down]"},
		"a preference on the master": {failing("replica"), failing("proxy"), "[proxy is down]"},
	}
	for name, test := range tests {
		if got := fmt.Sprint(Facts{}.Risks(r, test.from, test.to)); got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
	onlyScript := Router{Trackers: r.Trackers[:1]}
	if got := fmt.Sprint(Facts{}.Risks(onlyScript, passing, failing())); got != "[a tracker or the host has a fault]" {
		t.Errorf("a report without names: %s", got)
	}
	failedUnit := Member{Trackers: peermsg.Failing, Lack: hindrance.Of(hindrance.UnitFailed)}
	if got := onlyScript.TrackersDown(failedUnit); got.Exists() {
		t.Errorf("a node with only a lack: %s", got)
	}
}

func TestOnlyAMessageShowsThatTheMasterIsHealthy(t *testing.T) {
	tests := map[string]struct {
		master Member
		heard  time.Time
		want   bool
	}{
		"no fault":    {Member{}, noon, true},
		"a tracker":   {failing("proxy"), noon, false},
		"a unit":      {Member{Lack: hindrance.Of(hindrance.UnitFailed)}, noon, false},
		"no messages": {Member{}, time.Time{}, false},
	}
	for name, test := range tests {
		test.master.Node = "lvs1"
		test.master.Master = true
		f := Facts{Now: noon, Silence: time.Second, Nodes: []Node{{Name: "lvs1", LastMessage: test.heard}}}
		if got := f.HasHealthyMaster(Router{Members: []Member{test.master}}); got != test.want {
			t.Errorf("%s: healthy: %v", name, got)
		}
	}
}
