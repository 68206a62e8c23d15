package cli

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/fileowner"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// runsWith reports whether a haldir on this host was started with the config at path, whether or not that still exists.
func runsWith(ctx context.Context, path string) bool {
	usual := filepath.Join(defaultRunDir, api.SocketName)
	for _, socket := range slicesx.Include(apiSockets(), usual) {
		bounded, cancel := context.WithTimeout(ctx, statusTimeout)
		status, err := api.NewSoleClient(socket).Status(bounded)
		cancel()
		if err == nil && sameFile(status.Config.Path, path) {
			return true
		}
		// If the packaged service hangs or has its socket elsewhere, we can't ask it, but we know its config.
		if err != nil && socket == usual && sameFile(defaultConfig, path) {
			if running, _ := supervisor.Running(defaultRunDir); running {
				return true
			}
		}
	}
	return false
}

// apiSockets returns the API sockets in this network namespace, so that we also find a haldir with its own --run-dir.
// Any user can create a socket with that name, so it only lists those of root and of the current user.
func apiSockets() (paths []string) {
	table, _ := os.ReadFile("/proc/net/unix") // without it, we only ask the usual socket
	for line := range strings.Lines(string(table)) {
		_, rest, hasPath := strings.Cut(strings.TrimSuffix(line, "\n"), " /")
		path := "/" + rest
		if !hasPath || filepath.Base(path) != api.SocketName || slices.Contains(paths, path) {
			continue
		}
		if info, err := os.Lstat(path); err == nil {
			if owner, _ := fileowner.Of(info); owner == 0 || int(owner) == os.Geteuid() {
				paths = append(paths, path)
			}
		}
	}
	return paths
}
