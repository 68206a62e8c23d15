package elections

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

func TestOnlyTheSameTrackerCountsAsAFailureElsewhere(t *testing.T) {
	type report = map[string][]peermsg.Router
	proxy := nodeview.TrackerCheck{Label: "proxy", Routers: []string{"edge"}}
	v := nodeview.View{Now: noon, Index: &nodeview.Index{Checks: map[string]nodeview.TrackerCheck{"target": proxy}}}
	both := hindrance.NamesOf("uplink", "proxy")
	edge := func(r peermsg.Router) report { return report{"edge": {r}} }
	onBackup := edge(peermsg.Router{DownTrackers: both, State: vrrpstate.Backup})
	onMaster := edge(peermsg.Router{DownTrackers: both, State: vrrpstate.Master})
	onFormerMaster := edge(peermsg.Router{DownTrackers: both, State: vrrpstate.Backup, WasMasterMS: 3000})
	uplink := edge(peermsg.Router{Trackers: peermsg.Failing, DownTrackers: hindrance.NamesOf("uplink")})
	now := noon.Add(time.Hour)
	tests := map[string]struct {
		reports []report
		want    time.Time
	}{
		"it fails":               {[]report{onBackup}, now},
		"it is slow":             {[]report{edge(peermsg.Router{SlowTrackers: both})}, now},
		"a master has recovered": {[]report{onMaster, nil}, noon},
		"a former master has":    {[]report{onFormerMaster, nil}, noon},
		"a backup has":           {[]report{onBackup, nil}, time.Time{}},
		"a report without names": {[]report{edge(peermsg.Router{Trackers: peermsg.Failing})}, now},
		"another tracker":        {[]report{uplink}, time.Time{}},
		"another router":         {[]report{{"inside": {{DownTrackers: both}}}}, time.Time{}},
	}
	for name, test := range tests {
		var f failures
		for _, r := range test.reports {
			f.record(v, r)
		}
		if got := f.last("target", now); !got.Equal(test.want) {
			t.Errorf("%s: it last failed at %v, want %v", name, got, test.want)
		}
	}
}
