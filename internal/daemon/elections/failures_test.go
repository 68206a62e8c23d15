package elections

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/hindrance"
)

func TestOnlyTheSameTrackerCountsAsAFailureElsewhere(t *testing.T) {
	type report = map[string][]hindrance.Names
	proxy := nodeview.TrackerCheck{Tracker: config.Tracker{Label: "proxy"}, Routers: []string{"edge"}}
	v := nodeview.View{Now: noon, Index: &nodeview.Index{Checks: map[string]nodeview.TrackerCheck{"target": proxy}}}
	same := report{"edge": {hindrance.NamesOf("uplink", "proxy")}}
	now := noon.Add(time.Hour)
	tests := map[string]struct {
		reports []report
		want    time.Time
	}{
		"it fails":               {[]report{same}, now},
		"it has recovered":       {[]report{same, nil}, noon},
		"a report without names": {[]report{{"edge": {{}}}}, now},
		"another tracker":        {[]report{{"edge": {hindrance.NamesOf("uplink")}}}, time.Time{}},
		"another router":         {[]report{{"inside": {hindrance.NamesOf("proxy")}}}, time.Time{}},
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
