package director

import (
	"path/filepath"

	"github.com/haldir-lb/haldir/internal/supervisor"
)

// advertNumbers holds the sequence numbers of signed adverts. The speaker keeps them in the run directory, and the
// director saves a copy every minute, because a reboot empties that directory.
type advertNumbers struct {
	saved map[uint64]uint64  // the copy that this director found at its start
	file  supervisor.Numbers // nil if adverts are not signed
}

// open prepares the speaker's file with the saved numbers, and returns its path. The path is empty if adverts are not
// signed.
func (n *advertNumbers) open(runDir string, signed bool) string {
	if !signed {
		return ""
	}
	path := filepath.Join(runDir, "adverts")
	if n.file == nil {
		n.file, _ = supervisor.OpenNumbers(path) // the speaker reports the same error
		n.file.Restore(n.saved)
	}
	return path
}

// all returns the numbers to save.
func (n *advertNumbers) all() map[uint64]uint64 {
	if n.file == nil {
		return n.saved
	}
	return n.file.All()
}
