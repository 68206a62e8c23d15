package director

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/statefile"
)

func TestStatusHasDrills(t *testing.T) {
	d := Options{RunDir: t.TempDir(), StateDir: t.TempDir()}
	drills := newDrills(d.StateDir, d.RunDir)
	readStatus := func() (s api.Status) {
		drills.addTo(t.Context(), &s)
		return s
	}
	s := readStatus()
	if s.Drill != nil || len(s.Problems) > 0 || len(s.Unknown) > 0 {
		t.Errorf("the status of a node without drills is %+v", s)
	}
	failed := report.Report{
		ID:     "1",
		From:   time.Now(),
		Fault:  report.Fault{Name: "interface"},
		Result: report.Failed,
	}
	if err := history.Keep(d.StateDir, failed); err != nil {
		t.Fatal(err)
	}
	s = readStatus()
	if len(s.Problems) != 1 || !strings.Contains(s.Problems[0], "haldir drill accept") {
		t.Errorf("after a failure the problems are %q", s.Problems)
	}
	underway := api.DrillUnderway{Fault: "interface"}
	if err := statefile.Save(history.RecordPath(d.RunDir), underway); err != nil {
		t.Fatal(err)
	}
	s = readStatus()
	if s.Drill.Underway == nil || !mentions(s.Problems, "haldir drill restore") {
		t.Errorf("after the death of its processes the problems are %q", s.Problems)
	}
}
