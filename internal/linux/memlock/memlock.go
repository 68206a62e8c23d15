// Package memlock keeps the file of a program in memory. A host that is short of memory evicts the code that has not
// run for a while, such as that of a takeover, and the program then waits for the disk.
package memlock

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// minMemory is the least memory in which a program is locked. In much less, the heaps need the room of unused code.
const minMemory = 128 << 20

// renewInterval is how often to renew the lock. When the kernel compacts memory, it splits large folios in the page
// cache, which unmaps them even from a locked mapping. They can be evicted until they're locked again.
const renewInterval = 10 * time.Second

// Lock reads a file, and keeps it in memory until this process ends or executes another program. That serves all
// processes that run the file, because they share its pages. After an error, nothing is locked.
func Lock(path string) error { return lock(path, os.DirFS("/"), time.Tick(renewInterval)) }

// lock is Lock on a host whose /proc and /sys are in root. It renews the lock at each tick.
func lock(path string, root fs.FS, ticks <-chan time.Time) error {
	if limit := memoryLimit(root); limit < minMemory {
		return fmt.Errorf("the machine or the cgroup has %d MiB, which is less than %d MiB", limit>>20, minMemory>>20)
	}
	pages, err := mapFile(path)
	if err != nil {
		return err
	}
	err = unix.Mlock(pages)
	if err == nil {
		go func() {
			for range ticks {
				_ = unix.Mlock(pages) // the next tick tries again
			}
		}()
		return nil
	}
	_ = unix.Munmap(pages) // fails only if they are not mapped
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOMEM) {
		return fmt.Errorf("it takes CAP_IPC_LOCK, or a memlock limit of %d MiB: %w", len(pages)>>20+1, err)
	}
	return os.NewSyscallError("mlock", err)
}

func mapFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	pages, err := unix.Mmap(int(file.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_PRIVATE)
	return pages, os.NewSyscallError("mmap", err)
}
