package director

import (
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/haldir-lb/haldir/internal/control"
)

// runDirEmptied is the problem of a node whose run directory another program has emptied.
const runDirEmptied = "another program has removed files of the run directory: at its next stop, haldir may not restore kernel parameters, or remove IPVS services that are no longer configured"

// restoreRunDir opens the API's socket and saves the running configuration again if another program has removed them.
// Otherwise commands would report that haldir is not running.
func (d *Director) restoreRunDir() {
	missing := func(path string) bool {
		_, err := os.Lstat(path)
		return errors.Is(err, fs.ErrNotExist)
	}
	if d.stopping || d.unsaved != "" || !missing(d.lastConfigPath()) {
		return
	}
	err := os.MkdirAll(d.RunDir, 0o755)
	if socket := d.socketOf(d.config); err == nil && missing(socket) {
		listener, failed := d.Listen(socket)
		if err = failed; err == nil {
			d.shareSocket("")
			d.parts.Go(func() { _ = control.Serve(d.background, listener, d, d.Log) })
		}
	}
	if !slices.Contains(d.lost, runDirEmptied) {
		d.lost = append(d.lost, runDirEmptied)
		d.Log.Error("another program has removed files of the run directory; restoring them", "error", err)
	}
	d.betweenReloads(func() { _ = d.remember() }) // the status shows the error
	d.saveCleanupPlan()
}
