package tcpconn

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

const (
	// firstDescriptors is how many of a process's descriptors we look at. A server opens its listeners first.
	firstDescriptors = 1024
	// longestName is the length to which the kernel cuts the name of a process.
	longestName = 15
)

// Suspended reports whether a signal or a debugger has suspended a process that listens on the port of one of the
// flows. The sandbox hides the sockets of other processes, so there it goes by the names in programs instead. It looks
// at every process, so it's slow.
func Suspended(ctx context.Context, flows []Flow, programs []string) bool {
	ports := make(map[uint16]bool)
	for _, f := range flows {
		ports[f.Local.Port()] = true
	}
	listeners, _ := nldump.TCPSockets(ctx, nldump.Listening, func(s nldump.Socket) (string, bool) {
		return fmt.Sprintf("socket:[%d]", s.Inode), ports[s.Local.Port()]
	})
	if len(listeners) == 0 {
		return false
	}
	processes, _ := filepath.Glob("/proc/[1-9]*") // fails only for an invalid pattern
	return slices.ContainsFunc(processes, func(dir string) bool {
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

// hasOpen reports whether the process with this directory in /proc has one of the files open.
func hasOpen(process string, files []string) bool {
	dir, err := os.Open(process + "/fd")
	if err != nil {
		return false
	}
	defer func() { _ = dir.Close() }()
	descriptors, _ := dir.Readdirnames(firstDescriptors) // the process may have exited
	return slices.ContainsFunc(descriptors, func(fd string) bool {
		file, _ := os.Readlink(process + "/fd/" + fd)
		return slices.Contains(files, file)
	})
}
