package netif

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// WatchSysctl calls the function changed after each write to a sysctl, until ctx ends. It misses writes through another
// mount of /proc, and a sysctl that does not exist yet, so the caller has to read the value from time to time as well.
func WatchSysctl(ctx context.Context, path string, changed func()) error {
	err := watchSysctl(ctx, path, changed)
	if errors.Is(err, fs.ErrNotExist) {
		<-ctx.Done()
	}
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("watching sysctl %s: %w", path, err)
}

func watchSysctl(ctx context.Context, path string, changed func()) error {
	name, err := sysctlFile(path)
	if err != nil {
		return err
	}
	// Unless the file is open, the kernel may give later writers another inode.
	held, err := os.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = held.Close() }()
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return err
	}
	events := os.NewFile(uintptr(fd), "inotify")
	defer func() { _ = events.Close() }()
	if _, err := unix.InotifyAddWatch(fd, name, unix.IN_MODIFY); err != nil {
		return err
	}

	// A deadline in the past interrupts Read.
	stop := context.AfterFunc(ctx, func() { _ = events.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	buffer := make([]byte, 4096)
	for {
		if _, err := events.Read(buffer); err != nil {
			return err
		}
		changed()
	}
}
