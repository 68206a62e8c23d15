package director

import (
	"path/filepath"

	"github.com/haldir-lb/haldir/internal/supervisor"
)

// advertNumbers preserves the sequence numbers of signed adverts across reboots. The speaker keeps them in a file in
// the run directory, which a reboot empties, so the director saves a copy in the health cache every minute.
type advertNumbers struct {
	saved map[uint64]uint64  // the copy that this director loaded at startup
	file  supervisor.Numbers // the file shared with the speaker; nil if adverts aren't signed
}

// open returns the path of the file in which the speaker keeps its sequence numbers, after restoring the saved numbers
// into it on first use. If signed is false, it does nothing and returns "".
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

// all returns the current sequence numbers, or the ones loaded at startup if the speaker's file isn't open.
func (n *advertNumbers) all() map[uint64]uint64 {
	if n.file == nil {
		return n.saved
	}
	return n.file.All()
}
