package director

import (
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
)

// socketRemoved is the problem that the status shows if another program might have emptied the run directory.
const socketRemoved = "another program has removed the socket of the API: if it has emptied the run directory, the next stop will not restore kernel parameters (haldir upgrade ends this report)"

// restoreRunDir opens the API socket again if it is gone. It also saves the running configuration again if its file is
// gone or could not be saved. Without the socket, commands would report that haldir is not running.
func (d *Director) restoreRunDir() {
	missing := func(path string) bool {
		_, err := os.Lstat(path)
		return errors.Is(err, fs.ErrNotExist)
	}
	if d.socket != "" && missing(d.socket) {
		listener, err := d.Listen(d.socket)
		if err == nil {
			d.shareSocket("")
			d.parts.Go(func() { _ = api.Serve(d.background, listener, d, d.Log) })
		}
		if !slices.Contains(d.lost, socketRemoved) {
			d.lost = append(d.lost, socketRemoved)
			d.Log.Error("another program has removed the socket of the API; opening it again", "error", err)
		}
	}
	// The director of a previous run may have removed these files at its end.
	lost := missing(d.lastConfigPath())
	if lost || d.unsaved.Err() != nil {
		d.betweenReloads(func() { _ = d.remember() }) // the status shows the error
	}
	if lost || d.cleanupProblem.Err() != nil {
		d.saveCleanupPlan()
	}
}
