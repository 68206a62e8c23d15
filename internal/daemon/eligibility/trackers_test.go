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
	return Member{Trackers: peermsg.Failing, Down: hindrance.NamesOf(trackers...)}
}

func TestTrackerThatFailsOnlyOnTheSuccessorIsARisk(t *testing.T) {
	r := Router{Trackers: []config.Tracker{
		{Label: "proxy", Kind: config.TrackScript, Weight: -60},
		{Label: "readable", Kind: config.TrackCheck, Check: &config.Check{Port: 8008}},
		{Label: "replica", Kind: config.TrackCheck, Check: &config.Check{Port: 8008}, Weight: 60},
	}}
	at := func(priority uint8, m Member) Member {
		m.Priority = priority
		return m
	}
	passing := Member{Trackers: peermsg.Passing}
	tests := map[string]struct {
		from, to Member
		want     string
	}{
		"all pass":                   {passing, passing, "[]"},
		"a script":                   {passing, failing("proxy"), "[proxy is down]"},
		"a report without names":     {passing, failing(), "[a tracker is down]"},
		"a master that fails more":   {at(90, failing("proxy")), at(95, failing("uplink")), "[]"},
		"a master that fails less":   {at(145, failing("uplink")), at(35, failing("uplink", "proxy")), "[proxy is down]"},
		"the same on both":           {at(145, failing("uplink")), at(95, failing("uplink")), "[]"},
		"perhaps the same":           {at(145, failing("uplink")), at(95, failing()), "[]"},
		"a master without messages":  {Member{}, failing("proxy"), "[]"},
		"a preference":               {passing, failing("replica"), "[]"},
		"a preference and a script":  {passing, failing("replica", "proxy"), "[proxy is down]"},
		"a preference on the master": {failing("replica"), failing("proxy"), "[proxy is down]"},
	}
	for name, test := range tests {
		if got := fmt.Sprint(r.Risks(test.from, test.to)); got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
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
		f := Facts{Now: noon, Silence: time.Second, Nodes: []Node{{Name: "lvs1", Heard: test.heard}}}
		if got := f.HasHealthyMaster(Router{Members: []Member{test.master}}); got != test.want {
			t.Errorf("%s: healthy: %v", name, got)
		}
	}
}
