package director

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/statefile"
)

// stuckBound is how long a read may take once the disk has failed to answer.
const stuckBound = 50 * time.Millisecond

// loadState reads v from a file of the state directory.
func loadState[T any](d *Director, path string, v *T) error {
	bound := statefile.ReadBound
	if d.stuck {
		bound = stuckBound
	}
	return statefile.LoadWithin(bound, path, v)
}

// saveOrRemove saves v, or removes the file if there is nothing to save.
func saveOrRemove(path string, exists bool, v any) error {
	if !exists {
		return statefile.Remove(path)
	}
	return statefile.Save(path, v)
}

// setAsideDamaged renames a damaged state file, so that the node can run without it. The log and the
// status show the consequence. It reports whether err was about a damaged file.
func (d *Director) setAsideDamaged(consequence string, err error) bool {
	damaged, ok := errors.AsType[*statefile.Damaged](err)
	if !ok {
		return false
	}
	if errors.Is(err, statefile.ErrStuck) {
		d.stuck = true
	} else {
		err = damaged.SetAside()
	}
	d.lost = append(d.lost, err.Error()+": "+consequence)
	d.Log.Error("ignoring an unreadable state file", "error", err, "consequence", consequence)
	return true
}

// clearSocketPath renames the file at the API's default socket path if that file is not a socket. A file at
// a configured path stays, because it may belong to another program.
func (d *Director) clearSocketPath() {
	path := filepath.Join(d.RunDir, api.SocketName)
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() != fs.ModeSocket && d.socketOf(d.config) == path {
		d.setAsideDamaged("the socket of the API takes its place", &statefile.Damaged{Path: path, Err: errors.New("it is not a socket")})
	}
}
