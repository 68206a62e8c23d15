package tcpconn

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// longestName is the length to which the kernel cuts the name of a process.
const longestName = 15

// Suspended reports whether a signal or a debugger has suspended a process that listens on the port of one of the
// flows. The sandbox hides the sockets of other processes, so there it goes by the names in programs instead. It looks
// at every process, so it's slow.
func Suspended(ctx context.Context, flows []Flow, programs []string) bool {
	ports := make(map[uint16]bool)
	for _, f := range flows {
		ports[f.Local.Port()] = true
	}
	listeners, _ := nldump.TCPSockets(ctx, nldump.Listening, func(s nldump.Socket) (string, bool) {
		return fileName(s), ports[s.Local.Port()]
	})
	if len(listeners) == 0 {
		return false
	}
	return slices.ContainsFunc(processes(), func(dir string) bool {
		stat, _ := os.ReadFile(dir + "/stat") // "pid (name) state ...", unless the process has exited
		head, state, _ := bytes.CutLast(stat, []byte(") "))
		if !bytes.HasPrefix(state, []byte("T")) && !bytes.HasPrefix(state, []byte("t")) {
			return false
		}
		if _, err := os.Readlink(dir + "/exe"); !errors.Is(err, fs.ErrPermission) {
			return hasOpen(dir, listeners)
		}
		_, name, _ := bytes.Cut(head, []byte("("))
		return slices.ContainsFunc(programs, func(p string) bool { return p[:min(len(p), longestName)] == string(name) })
	})
}
