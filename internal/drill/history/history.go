// Package history stores the reports of a node's drills, and the acknowledgments of failed drills.
package history

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// maxDrills is the maximum number of stored drills.
const maxDrills = 100

// History lists the drills of a node.
type History struct {
	// Drills are sorted from new to old.
	Drills []report.Figures `json:"drills"`
	// Accepted is when an operator last acknowledged all earlier failures. The field By names that operator.
	Accepted time.Time `json:"accepted,omitzero"`
	By       string    `json:"by,omitempty"`
}

func indexPath(stateDir string) string { return filepath.Join(stateDir, "drills.json") }

func reportPath(stateDir, id string) string { return filepath.Join(stateDir, "drills", id+".json") }

// Load reads the history in a state directory. The history is empty before the first drill.
func Load(stateDir string) (History, error) {
	var h History
	err := statefile.Load(indexPath(stateDir), &h)
	return h, err
}

// LoadWithoutTimeout is like Load, but waits for the disk as long as it takes.
func LoadWithoutTimeout(stateDir string) (History, error) {
	var h History
	err := statefile.LoadWithin(math.MaxInt64, indexPath(stateDir), &h)
	return h, err
}

// Keep saves a report. It replaces an earlier one of the same drill.
func Keep(stateDir string, r report.Report) error {
	h, err := Load(stateDir)
	if err != nil {
		return err
	}
	if err := statefile.Save(reportPath(stateDir, r.ID), r); err != nil {
		return err
	}
	h.Drills = slices.DeleteFunc(h.Drills, func(f report.Figures) bool { return f.ID == r.ID })
	h.Drills = slices.Insert(h.Drills, 0, r.Figures())
	kept := min(len(h.Drills), maxDrills)
	for _, old := range h.Drills[kept:] {
		if err := statefile.Remove(reportPath(stateDir, old.ID)); err != nil {
			return err
		}
	}
	h.Drills = h.Drills[:kept]
	return statefile.Save(indexPath(stateDir), h)
}

// Report reads the report of a drill. Without an ID it returns the newest one.
func Report(stateDir, id string) (report.Report, error) {
	var r report.Report
	h, err := Load(stateDir)
	if err != nil {
		return r, err
	}
	if len(h.Drills) == 0 {
		return r, errors.New("no drill has run on this node yet")
	}
	id = cmp.Or(id, h.Drills[0].ID)
	hasID := func(f report.Figures) bool { return f.ID == id }
	if !slices.ContainsFunc(h.Drills, hasID) {
		const maxShown = 5
		newest := h.Drills[:min(len(h.Drills), maxShown)]
		known := slicesx.Map(newest, func(f report.Figures) string { return f.ID })
		return r, fmt.Errorf("this node has no drill %q; the newest are %s", id, strings.Join(known, ", "))
	}
	err = statefile.Load(reportPath(stateDir, id), &r)
	return r, err
}

// TakenBack records the end of the fault in the report of a drill.
func TakenBack(stateDir, id string, at time.Time) error {
	r, err := Report(stateDir, id)
	if err != nil {
		return err
	}
	r.Fault.Restored = at
	r.Timeline = append(r.Timeline, report.Moment{At: at, Node: r.Node, Kind: report.Restored, Text: report.TakenBack})
	return statefile.Save(reportPath(stateDir, r.ID), r)
}

// Awaited reports whether r is a preliminary report and its drill is still running.
func Awaited(runDir string, r report.Report) (bool, error) {
	if !r.To.IsZero() {
		return false, nil
	}
	return supervisor.Locked(runDir, LockName)
}

// Earlier returns up to n drills of a fault, newest first.
func (h History) Earlier(fault string, n int) []report.Figures {
	all := slicesx.Filter(h.Drills, func(f report.Figures) bool { return f.Fault == fault })
	return all[:min(len(all), n)]
}

// Failed returns the newest failed drill that is not acknowledged, or nil.
func (h History) Failed() *report.Figures {
	for i, f := range h.Drills {
		if f.Result == report.Failed && f.At.After(h.Accepted) {
			return &h.Drills[i]
		}
	}
	return nil
}

// Accept acknowledges all failed drills until now.
func Accept(stateDir, by string, now time.Time) error {
	h, err := Load(stateDir)
	if err != nil {
		return err
	}
	h.Accepted = now
	h.By = by
	return statefile.Save(indexPath(stateDir), h)
}

// RecordPath returns the path of the record in a run directory. The file exists during a fault.
func RecordPath(runDir string) string { return filepath.Join(runDir, "drill.json") }

// LockName is the name of the lock that the processes of a drill hold in the run directory.
const LockName = "drill.lock"

// Underway returns the drill whose fault has not ended, or nil.
func Underway(runDir string) (*api.DrillUnderway, error) {
	var u api.DrillUnderway
	if err := statefile.Load(RecordPath(runDir), &u); err != nil {
		return nil, err
	}
	if u.Fault == "" {
		return nil, nil
	}
	running, err := supervisor.Locked(runDir, LockName)
	u.Abandoned = !running
	return &u, err
}

// Status returns the summary of the drills for the status of a node, or nil if there was no drill. An error concerns
// only the running drill.
func (h History) Status(runDir string) (*api.DrillStatus, error) {
	if len(h.Drills) == 0 {
		return nil, nil
	}
	s := &api.DrillStatus{Last: outcomeOf(h.Drills[0])}
	if failed := h.Failed(); failed != nil {
		s.Failed = new(outcomeOf(*failed))
	}
	lastPassed, _ := slicesx.Find(h.Drills, func(f report.Figures) bool {
		return f.Result == report.Passed
	})
	s.Passed = lastPassed.At
	if h.Drills[0].Unfinished {
		running, err := supervisor.Locked(runDir, LockName)
		if err != nil {
			return s, err
		}
		if running {
			s.Last.Result = "under way"
		}
	}
	var err error
	s.Underway, err = Underway(runDir)
	return s, err
}

func outcomeOf(f report.Figures) api.DrillOutcome {
	return api.DrillOutcome{ID: f.ID, At: f.At, Fault: f.Fault, Result: string(f.Result)}
}
