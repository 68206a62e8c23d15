package reload

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/problems"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/internal/util/statefile"
)

// Versions up to 0.2.0 kept the previous configuration in further files. They are read after an
// upgrade, and removed as soon as the file "in-force" contains everything.
const (
	oldRollback = "undo.json"        // until and rolled_back
	oldPrevious = "previous"         // the previous configuration
	oldEarlier  = "in-force.earlier" // the last saved configuration, if the disk was full
	oldStaged   = "previous.staged"  // left by a crash during a reload
)

// unsaved is the problem that the next director would not find the running configuration.
var unsaved = problems.Kind{Log: "cannot save the running configuration; retrying", Level: slog.LevelError}

// First loads the configuration to start with. If this director replaces one that died, it ignores the files, because
// an operator may be editing them, and loads the configuration that was running.
func (r *Reloader) First(restarted bool) (*config.Config, error) {
	last, err := readLastConfig(r.RunFolder.Path(InForceFile))
	r.RunFolder.SetAsideDamaged("the configuration is read from its files, and an unconfirmed change stays", err)
	r.state.Rollback = last.Rollback
	if restarted {
		r.readOldFiles(&last)
		r.state.Rollback = last.Rollback
		r.state.Config = r.resume(last)
	} else if err := r.Forget(); err != nil {
		r.env.Log.Error("cannot remove the saved configuration", "error", err)
	}
	if r.state.Config != nil {
		return r.state.Config, nil
	}
	r.state.RolledBack = time.Time{}
	r.watch.seen = r.stamp()
	r.state.Config, err = r.Load(nil, nil)
	if err == nil {
		r.state.fileTexts = r.state.Config.Texts
	}
	return r.state.Config, err
}

// resume returns the configuration that was running, or nil if that is not possible.
func (r *Reloader) resume(last lastConfig) *config.Config {
	if last.running == nil {
		return nil
	}
	if r.Memory != nil {
		var err error
		last.host.Secrets, r.state.secrets, err = secret.Load(r.Memory)
		if err != nil {
			r.env.Log.Warn("reading secrets from their files, because their previous values are lost", "error", err)
		}
	}
	c, err := r.LoadTexts(last.running, last.host)
	if err != nil {
		r.env.Log.Warn("the configuration that was running is not valid any more; reading the files", "error", err)
		return nil
	}
	return c
}

// readOldFiles completes last from the files that versions up to 0.2.0 wrote.
func (r *Reloader) readOldFiles(last *lastConfig) {
	read := func(name string) []config.Text {
		old, err := readLastConfig(r.RunFolder.Path(name))
		r.RunFolder.SetAsideDamaged("an earlier configuration is lost", err)
		return old.running
	}
	earlier := read(oldEarlier)
	if last.running == nil && earlier != nil {
		last.running = earlier
		last.Rollback = Rollback{RolledBack: time.Now()}
		return
	}
	if previous := read(oldPrevious); previous != nil {
		last.previous = previous
	}
	damage := statefile.Load(r.RunFolder.Path(oldRollback), &last.Rollback)
	r.RunFolder.SetAsideDamaged("an unconfirmed change stays", damage)
}

// Remember saves the running and the previous configuration for the director that follows a crash. An error is also
// shown as a problem, and Tick tries again. Only the holder of the turn calls it, and the director at its start.
func (r *Reloader) Remember() error {
	err := r.saveState(r.State())
	r.env.Problems.Set(unsaved, err)
	return err
}

// saveState does the work of Remember.
func (r *Reloader) saveState(s State) error {
	last := lastConfig{running: s.Config.Texts, host: s.Config.HostValues, Rollback: s.Rollback}
	if err := last.save(r.RunFolder.Path(InForceFile)); err != nil {
		return err
	}
	if len(last.host.Secrets) == 0 {
		last.secrets = nil // an earlier version can run this configuration, and its hooks would inherit Options.Memory
	}
	if r.Memory != nil {
		if err := secret.Save(r.Memory, last.host.Secrets, last.secrets); err != nil {
			return err
		}
	}
	return r.removeOldFiles()
}

// Forgotten reports whether the saved configuration is gone. The director of a previous run may have removed it at
// its end.
func (r *Reloader) Forgotten() bool {
	_, err := os.Lstat(r.RunFolder.Path(InForceFile))
	return errors.Is(err, fs.ErrNotExist)
}

// Forget removes the saved configuration when the node starts or stops, because a start applies the files.
func (r *Reloader) Forget() error {
	s := r.State()
	switch {
	case !s.RolledBack.IsZero():
		r.env.Log.Warn("the running configuration was older than the files; a start applies the files",
			"since", s.RolledBack)
	case !s.Until.IsZero():
		r.env.Log.Warn("the last change of the configuration was not confirmed; a start applies the files, so it stays")
	}
	r.change(func(s *State) { s.Rollback = Rollback{} })
	err := statefile.Remove(r.RunFolder.Path(InForceFile))
	return errors.Join(err, r.removeOldFiles())
}

func (r *Reloader) removeOldFiles() error {
	remove := func(name string) error { return statefile.Remove(r.RunFolder.Path(name)) }
	return errors.Join(remove(oldRollback), remove(oldPrevious), remove(oldEarlier), remove(oldStaged))
}
