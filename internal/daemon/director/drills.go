package director

import (
	"context"
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// drillsTimeout is how long a status request waits for the drill history. It's measured from the start of the read, not
// of the request, so a hung disk only delays the first few requests.
const drillsTimeout = 500 * time.Millisecond

// drills reads the drill history, which other processes write, for the status. It's safe for concurrent use. Requests
// share one read at a time, so a hung disk only ties up one goroutine.
type drills struct {
	stateDir, runDir string
	load             func(stateDir string) (history.History, error)
	readings         syncx.Rounds[status.Result[history.History]] // runs one read at a time for all requests
	busy             syncx.Busy                                   // measures how long the current read has taken
}

func newDrills(stateDir, runDir string) *drills {
	d := &drills{stateDir: stateDir, runDir: runDir, load: history.LoadWithoutTimeout}
	d.readings.Start = func(work func()) { go work() } // exiting mustn't wait for a hung read
	d.readings.Run = func() (result status.Result[history.History]) {
		d.busy.Do(func() { result = status.ResultOf(d.load(stateDir)) })
		return result
	}
	return d
}

// read returns the drill history, or an error wrapping statefile.ErrStuck if the disk doesn't answer in time.
func (d *drills) read(ctx context.Context) (history.History, error) {
	timeLeft := drillsTimeout - d.busy.For()
	result, err := d.readings.Wait(ctx, timeLeft)
	if err != nil {
		return history.History{}, fmt.Errorf("reading %s: %w", d.stateDir, statefile.ErrStuck)
	}
	return result.Value, result.Err
}

// addTo adds this node's drills to s, and lists an abandoned or failed drill as a problem.
func (d *drills) addTo(ctx context.Context, s *api.Status) {
	h, err := d.read(ctx)
	if err == nil {
		s.Drill, err = h.Status(d.runDir)
	}
	if err != nil {
		s.Unknown = append(s.Unknown, fmt.Sprintf("drills: %v", err))
	}
	if s.Drill == nil {
		return
	}
	if u := s.Drill.Underway; u != nil && u.Abandoned {
		problem := fmt.Sprintf("the processes of the drill %q are dead, but its fault is still in effect: "+
			"haldir drill restore undoes it", u.Fault)
		s.Problems = append(s.Problems, problem)
	}
	if f := s.Drill.Failed; f != nil {
		problem := fmt.Sprintf("the drill %q of %s has failed: "+
			"haldir drill report shows it, haldir drill accept acknowledges it",
			f.Fault, f.At.Local().Format(time.DateTime))
		s.Problems = append(s.Problems, problem)
	}
}

// runningDrill is the drill that's running on this node. It's zero if there's none.
type runningDrill struct {
	peermsg.Drill
	by    string
	until time.Time // see journal.DrillTimeout
}

// drillAfter returns the drill that's running after a note. A result or any other note ends it.
func drillAfter(note api.DrillNote, by string, now time.Time) runningDrill {
	if note.What != journal.DrillBegan && note.What != journal.DrillTakenBack {
		return runningDrill{}
	}
	drill := peermsg.Drill{
		Fault:  safetext.Line(note.Fault, peermsg.MaxDrillReason),
		Reason: safetext.Line(note.Reason, peermsg.MaxDrillReason),
		Moves:  note.Moves,
		Undone: note.What == journal.DrillTakenBack,
	}
	return runningDrill{Drill: drill, by: by, until: now.Add(journal.DrillTimeout)}
}

// at returns the drill, unless it has timed out.
func (r runningDrill) at(now time.Time) runningDrill {
	if now.Before(r.until) {
		return r
	}
	return runningDrill{}
}
