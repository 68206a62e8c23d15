package tcpconn

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// firstDescriptors is how many of a process's descriptors we look at. A server opens its listeners first.
const firstDescriptors = 1024

// SameServer reports whether the server that listens on a port also listens on one of the other ports. That's the case
// if their sockets have the same owner, unless we can see that they belong to different processes, which the sandbox
// hides. It may look at every process, so it's slow.
func SameServer(ctx context.Context, port uint16, others []uint16) bool {
	all, _ := nldump.TCPSockets(ctx, nldump.Listening, func(s nldump.Socket) (nldump.Socket, bool) {
		return s, s.Local.Port() == port || slices.Contains(others, s.Local.Port())
	}) // without the list, we know of no server
	own := slicesx.Filter(all, func(s nldump.Socket) bool { return s.Local.Port() == port })
	related := slicesx.Filter(all, func(s nldump.Socket) bool {
		sameOwner := func(o nldump.Socket) bool { return o.Owner == s.Owner }
		return slices.Contains(others, s.Local.Port()) && slices.ContainsFunc(own, sameOwner)
	})
	if len(related) == 0 || slices.Contains(others, port) {
		return len(related) > 0
	}
	ownFiles, relatedFiles := slicesx.Map(own, fileName), slicesx.Map(related, fileName)
	var sawOwn, sawRelated bool
	for _, process := range processes() {
		hasOwn, hasRelated := hasOpen(process, ownFiles), hasOpen(process, relatedFiles)
		if hasOwn && hasRelated {
			return true
		}
		sawOwn, sawRelated = sawOwn || hasOwn, sawRelated || hasRelated
	}
	return !sawOwn || !sawRelated
}

// processes returns the directory of each process in /proc.
func processes() []string {
	all, _ := filepath.Glob("/proc/[1-9]*") // fails only for an invalid pattern
	return all
}

// fileName returns the name under which /proc lists a socket.
func fileName(s nldump.Socket) string { return fmt.Sprintf("socket:[%d]", s.Inode) }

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
