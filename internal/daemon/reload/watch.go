package reload

import (
	"errors"
	"log/slog"
	"time"

	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/problems"
	"github.com/haldir-lb/haldir/internal/util/timex"
)

// The files are watched between reloads, because the next start reads them as they are.

const (
	// watchInterval is the time between two looks at the files while nothing is wrong with them.
	watchInterval = 5 * time.Second
	// steadyTime is how long invalid files must be unchanged to be a problem. Editors and tools write in steps.
	steadyTime = 30 * time.Second
)

// unstartable is the problem that a start would not accept the files.
var unstartable = problems.Kind{
	Log:    "the next start would not accept the configuration files",
	Level:  slog.LevelWarn,
	Before: "the next start would not accept the configuration files: ",
	After:  phrase.Remedy("correct them, and run haldir check"),
}

// fileWatch is what a Reloader knows about its files. All strings are results of Reloader.stamp.
type fileWatch struct {
	next     time.Time // when the next look is due
	seen     string    // the files at the last look
	judgeAt  time.Time // when they count as steady, or have to be judged again; zero if they are accepted
	compared string    // the files that compareFiles has read last
}

// stamp returns a string that changes with the files, also if they disappear.
func (r *Reloader) stamp() string {
	stamp, err := load.Stamp(r.Path)
	if err != nil {
		return err.Error()
	}
	return stamp
}

// watchFiles looks at the files in the background, if that is due.
func (r *Reloader) watchFiles(s State, now time.Time) {
	if !r.watching.TryTake() {
		return
	}
	awaitsCorrection := !s.RolledBack.IsZero() || s.Refusal != ""
	reported := r.env.Problems.Err(unstartable) != nil
	routine := r.CheckStart != nil && !now.Before(r.watch.next)
	if !awaitsCorrection && !reported && !routine {
		r.watching.Release()
		return
	}
	r.watch.next = now.Add(watchInterval)
	go func() { // the disk may hang, even after the end of the director
		defer r.watching.Release()
		stamp := r.stamp()
		if awaitsCorrection {
			r.compareFiles(s, stamp)
		}
		if r.CheckStart != nil {
			r.judgeFiles(stamp, now)
		}
	}()
}

// compareFiles ends the reports of a refused reload and of a rollback, if an operator has corrected the files.
func (r *Reloader) compareFiles(s State, stamp string) {
	stillRefused := s.Refusal != "" && stamp == s.refusedStamp
	if stamp == r.watch.compared || stillRefused {
		return
	}
	r.watch.compared = stamp
	files, err := r.Load(s.Config, nil)
	if err != nil {
		return
	}
	matchRunning := len(load.Changes(s.Config, files)) == 0
	r.change(func(now *State) {
		if now.Last == s.Last {
			now.Refusal = ""
		}
		if matchRunning && now.Config == s.Config {
			now.RolledBack = time.Time{}
		}
	})
}

// judgeFiles reports steady files that a start would not accept. It ends the report as soon as they are corrected.
func (r *Reloader) judgeFiles(stamp string, now time.Time) {
	w := &r.watch
	changed := stamp != w.seen
	if changed {
		w.seen = stamp
		w.judgeAt = now.Add(steadyTime)
	}
	if r.State().Refusal != "" { // the status reports these files already
		r.env.Problems.Set(unstartable, nil)
		return
	}
	steady := timex.Reached(w.judgeAt, now)
	mayBeCorrected := changed && r.env.Problems.Err(unstartable) != nil
	if !steady && !mayBeCorrected {
		return
	}

	err := r.CheckStart()
	switch {
	case err == nil:
		w.judgeAt = time.Time{}
		r.env.Problems.Set(unstartable, nil)
	case steady && r.stamp() == stamp:
		w.judgeAt = now.Add(steadyTime) // the cause may be outside the files, such as a missing secret
		r.env.Problems.Set(unstartable, errors.New(ErrorLines(err)[0]))
	}
}
