package reload

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/problems"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/statefile"
)

// A change of the pair runs from the files of another node. They are installed here once the change is confirmed.

// loadChange validates the files of a change as if they were installed on this node.
func (r *Reloader) loadChange(running *config.Config, change *api.Change) (*config.Config, error) {
	next, err := r.Load(running, change.Files)
	if err != nil {
		return next, err
	}
	if next.Node != running.Node {
		return next, errors.New(`the file has the name of one node: ` +
			`remove "name" from [node], and use haldir run --node or the host name`)
	}
	if change.Digest != "" && change.Digest != next.Digest() {
		references := slices.Sorted(maps.Keys(next.Secrets))
		places := slicesx.Map(references, secret.Where)
		return next, fmt.Errorf("a value differs from that on %s, and is not copied: it is in %s%s",
			change.From, strings.Join(places, ", or in "), phrase.Remedy("make it the same on both nodes"))
	}
	if change.From != running.Node {
		return next, r.checkUnedited(change.From, running, next.Texts)
	}
	return next, nil
}

// checkUnedited returns an error if an operator has edited the files on this node without loading them, because the
// files of another node would overwrite these edits. The files count as unedited if they contain the running
// configuration, the texts that were last loaded from them, or the texts in the parameter known.
func (r *Reloader) checkUnedited(from string, running *config.Config, known []config.Text) error {
	if err := load.Unloaded(r.Path, running.Texts, r.State().fileTexts, known); err != nil {
		return fmt.Errorf("%w%s",
			err, phrase.Remedyf("run haldir reload on %s, or copy the file of %s there", running.Node, from))
	}
	return nil
}

// uninstalled is the problem that the running files are confirmed, but not installed.
var uninstalled = problems.Kind{Log: "cannot install the confirmed files; retrying", Level: slog.LevelError}

// Installed is a change of the pair that is confirmed, and that a restart of this node keeps.
type Installed struct {
	Digest, Before string // of the configuration, and of the one that it replaced
}

// Install installs the files of a confirmed change of the pair in the background, if there are such files, and then
// calls the function installed. If that fails, the status shows the reason, and the caller tries again later.
func (r *Reloader) Install(installed func(Installed)) {
	r.betweenReloads(func() { r.install(installed) })
}

// installFiles replaces the files of this node. Only the holder of the turn calls it.
func (r *Reloader) installFiles(files []config.Text) error {
	if r.backupsFile == nil {
		unsaved := problems.Kind{
			Log:   "cannot save the list of backups",
			Level: slog.LevelWarn,
			Quiet: true,
		}
		r.backupsFile = statefile.NewFile[load.Backups](r.StateFolder, "backups.json", unsaved)
		r.backups = r.backupsFile.Load("the next confirmed change keeps the backups of the files under other names")
	}
	made := load.Backups{}
	maps.Copy(made, r.backups)
	err := load.Install(r.Path, files, made)
	r.backups = made
	r.backupsFile.Set(made)
	return err
}

// install writes the configuration that another node has sent to the files of this one. The caller has taken the
// turn, so no reload runs at the same time.
func (r *Reloader) install(installed func(Installed)) {
	s := r.State()
	if s.From == "" {
		r.env.Problems.Set(uninstalled, nil) // a reload has replaced the change
		return
	}
	if !s.Until.IsZero() {
		return // the change is not confirmed yet
	}
	if s.From != s.Config.Node {
		err := r.checkUnedited(s.From, s.Config, s.previous)
		if err == nil {
			err = r.installFiles(s.Config.Texts)
		}
		if err != nil {
			problem := fmt.Errorf("a restart returns to the previous configuration, "+
				"because the files of %s cannot be installed: %w", s.From, err)
			r.env.Problems.Set(uninstalled, problem)
			return
		}
	}
	r.env.Problems.Set(uninstalled, nil)
	installed(Installed{Digest: s.Config.Digest(), Before: s.Before})
	r.change(func(s *State) {
		s.From = ""
		s.fileTexts = s.Config.Texts
	})
	_ = r.Remember()
}
