package reload

import (
	"errors"
	"log/slog"
	"time"

	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/problems"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/timex"
)

// This file watches the config files between reloads, because the next start will read them in whatever state they're
// in.

const (
	// watchInterval is how often the config files are checked for changes while nothing is wrong with them.
	watchInterval = 5 * time.Second
	// steadyTime is how long invalid config files must stay unchanged before they're reported, because editors and
	// tools write them in several steps.
	steadyTime = 30 * time.Second
)

// unstartable is the problem that's reported when haldir couldn't start with the config files as they are.
var unstartable = problems.Kind{
	Log:    "the next start would not accept the configuration files",
	Level:  slog.LevelWarn,
	Before: "the next start would not accept the configuration files: ",
	After:  phrase.Remedy("correct them, and run haldir check"),
}

// fileWatch is the state of a Reloader's periodic check of the config files. Its strings are fingerprints from
// Reloader.stamp.
type fileWatch struct {
	next     time.Time // when the next routine check is due
	seen     string    // the fingerprint at the last check
	judgeAt  time.Time // when to validate the files if they stay unchanged; zero if they're valid
	compared string    // the fingerprint of the files that compareFiles last read
}

// stamp returns a fingerprint of the config files that changes whenever they do, including when they disappear.
func (r *Reloader) stamp() string {
	stamp, err := load.Stamp(r.Path)
	if err != nil {
		return err.Error()
	}
	return stamp
}

// watchFiles checks the config files in the background. It does so every watchInterval, or on every call while the
// status reports a refused reload, a rollback or invalid files, so that a fix is noticed quickly.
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
	// Don't use env.Go here: the disk may hang, and the director must not wait for that when it exits.
	go func() {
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

// compareFiles clears the status warnings that an operator has resolved by editing the config files. It clears
// State.Refusal once the files load without errors, and State.RolledBack once they match the running config. stamp is
// the files' current fingerprint.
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
	// A reload may have happened while the files were being read, so only clear what still belongs to s.
	r.change(func(now *State) {
		if now.Last == s.Last {
			now.Refusal = ""
		}
		if matchRunning && now.Config == s.Config {
			now.RolledBack = time.Time{}
		}
	})
}

// judgeFiles reports a problem if haldir couldn't start with the config files and they haven't changed for steadyTime.
// It clears the problem as soon as they're fixed. stamp is the files' current fingerprint.
func (r *Reloader) judgeFiles(stamp string, now time.Time) {
	w := &r.watch
	changed := stamp != w.seen
	if changed {
		w.seen = stamp
		w.judgeAt = now.Add(steadyTime)
	}
	if r.State().Refusal != "" { // the status already shows an error for these files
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
