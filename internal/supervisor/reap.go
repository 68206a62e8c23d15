package supervisor

import (
	"context"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// reapAfter is how long a child stays a zombie before it counts as an orphan. The process itself
// waits for the children that it has started.
const reapAfter = 100 * time.Millisecond

// reapOrphans runs until ctx ends, and reaps the orphans that this process inherits. Process 1 of a container inherits
// all orphans, for example the programs that a killed check had started. As zombies they would fill the container's
// process table.
func reapOrphans(ctx context.Context) {
	died := make(chan os.Signal, 1)
	signal.Notify(died, unix.SIGCHLD)
	defer signal.Stop(died)
	for ctx.Err() == nil {
		// Reap each child that is a zombie both before and after a pause.
		before := zombies()
		for len(before) > 0 {
			if err := syncx.Sleep(ctx, reapAfter); err != nil {
				return
			}
			now := zombies()
			for pid := range now {
				if before[pid] {
					_, _ = unix.Wait4(pid, nil, unix.WNOHANG, nil) // fails if it is gone
					delete(now, pid)
				}
			}
			before = now
		}
		select {
		case <-ctx.Done():
		case <-died:
		}
	}
}

// zombies returns the children of this process that have ended and were not waited for.
func zombies() map[int]bool {
	found := make(map[int]bool)
	self := strconv.Itoa(os.Getpid())
	folders, _ := filepath.Glob("/proc/[1-9]*")
	for _, folder := range folders {
		state, parent := StateOf(filepath.Join(folder, "stat"))
		if state != "Z" || parent != self {
			continue
		}
		if pid, err := strconv.Atoi(filepath.Base(folder)); err == nil {
			found[pid] = true
		}
	}
	return found
}
