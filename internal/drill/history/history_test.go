package history

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var begin = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)

// drillReport returns the report of drill number n, which ran n hours after begin.
func drillReport(n int, result report.Result) report.Report {
	return report.Report{
		ID:     fmt.Sprint("drill-", n),
		From:   begin.Add(time.Duration(n) * time.Hour),
		Fault:  report.Fault{Name: "failover"},
		Result: result,
	}
}

var must = testenv.Must

func TestFailureRemainsUntilAccepted(t *testing.T) {
	dir := t.TempDir()
	load := func() History {
		h, err := Load(dir)
		must(t, err)
		return h
	}
	status := func() *api.DrillStatus {
		s, err := load().Status(dir)
		must(t, err)
		return s
	}
	h := load()
	if status() != nil || h.Failed() != nil {
		t.Errorf("the history of a node without drills is %+v", h)
	}
	must(t, Keep(dir, drillReport(1, report.Passed)))
	must(t, Keep(dir, drillReport(2, report.NotMeasured))) // the preliminary report
	must(t, Keep(dir, drillReport(2, report.Failed)))
	must(t, Keep(dir, drillReport(3, report.NotMeasured)))
	s := status()
	if n := len(load().Drills); n != 3 {
		t.Errorf("%d drills, want 3", n)
	}
	if want := begin.Add(time.Hour); !s.Passed.Equal(want) {
		t.Errorf("a drill last passed at %v, want %v", s.Passed, want)
	}
	if s.Failed == nil || s.Failed.ID != "drill-2" {
		t.Errorf("the failed drill is %+v, want drill-2", s.Failed)
	}
	if s.Last.ID != "drill-3" {
		t.Errorf("the last drill is %s, want drill-3", s.Last.ID)
	}
	lock, err := supervisor.LockAs(dir, LockName) // as if the newest drill were still running
	must(t, err)
	if s := status(); s.Last.Result != "under way" {
		t.Errorf("the result of a running drill is %q", s.Last.Result)
	}
	must(t, lock.Close())
	if s := status(); s.Last.Result != "not measured" {
		t.Errorf("the result of a killed drill is %q", s.Last.Result)
	}
	must(t, Accept(dir, "alice", begin.Add(4*time.Hour)))
	if f := load().Failed(); f != nil {
		t.Errorf("after Accept, Failed returns %+v, want nil", f)
	}
	must(t, Keep(dir, drillReport(5, report.Failed)))
	if f := load().Failed(); f == nil || f.ID != "drill-5" {
		t.Errorf("after another failure %+v stands", f)
	}
}

func TestEndOfFaultUpdatesReport(t *testing.T) {
	dir := t.TempDir()
	must(t, Keep(dir, drillReport(1, report.NotMeasured)))
	must(t, Keep(dir, drillReport(2, report.NotMeasured)))
	at := begin.Add(5 * time.Hour)
	must(t, TakenBack(dir, "drill-1", at))
	r, err := Report(dir, "drill-1")
	must(t, err)
	if !r.Fault.Restored.Equal(at) || !strings.Contains(r.Text(), "The fault has ended.") {
		t.Errorf("the fault ended at %v, and the report is\n%s", r.Fault.Restored, r.Text())
	}
}

func TestKeepRemovesOldReports(t *testing.T) {
	dir := t.TempDir()
	for n := range maxDrills + 2 {
		must(t, Keep(dir, drillReport(n, report.Passed)))
	}
	files, err := os.ReadDir(filepath.Join(dir, "drills"))
	must(t, err)
	if len(files) != maxDrills {
		t.Errorf("%d reports are kept, want %d", len(files), maxDrills)
	}
	newest := fmt.Sprint("drill-", maxDrills+1)
	if r, err := Report(dir, ""); err != nil || r.ID != newest {
		t.Errorf("the newest report is %q, %v", r.ID, err)
	}
	if _, err := Report(dir, "drill-0"); err == nil {
		t.Error("a report that has gone is no error")
	}
}
