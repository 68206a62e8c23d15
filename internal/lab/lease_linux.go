package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

const (
	// leaseRoot contains a directory for each lab on this machine.
	leaseRoot = "/run/haldir-lab"
	// netnsRoot is the directory where ip-netns(8) keeps named network namespaces.
	netnsRoot = "/run/netns"
	// namePrefix begins the name of every lab namespace.
	namePrefix = "haldir-"
	lockName   = "lock"
)

// lease is the directory of a lab and a lock on it. The kernel releases the lock when the lab's process
// ends, so a directory that can be locked is a leftover.
type lease struct {
	id   string
	dir  string
	lock *os.File
}

// takeLease creates the directory of a new lab.
func takeLease() (*lease, error) {
	if err := mountNetnsRoot(); err != nil {
		return nil, fmt.Errorf("preparing %s: %w", netnsRoot, err)
	}
	for serial := 1; ; serial++ {
		id := fmt.Sprintf("%d-%d", os.Getpid(), serial)
		l := &lease{id: id, dir: filepath.Join(leaseRoot, id)}
		err := os.MkdirAll(leaseRoot, 0o755)
		if err == nil {
			err = os.Mkdir(l.dir, 0o755)
		}
		if errors.Is(err, os.ErrExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("making the directory of the lab: %w", err)
		}
		err = l.acquire()
		if err == nil {
			return l, nil
		}
		// Sweep in another process can lock and remove the new directory before this process locks it.
		swept := errors.Is(err, unix.EWOULDBLOCK) || errors.Is(err, os.ErrNotExist)
		if !swept {
			return nil, fmt.Errorf("locking the directory of the lab: %w", err)
		}
	}
}

// acquire takes the lock, and verifies that the directory still exists.
func (l *lease) acquire() error {
	lock, err := lockFile(filepath.Join(l.dir, lockName), os.O_CREATE)
	if err != nil {
		return err
	}
	if _, err := os.Stat(l.dir); err != nil {
		_ = lock.Close()
		return err
	}
	l.lock = lock
	return nil
}

func lockFile(path string, flag int) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|flag, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = f.Close()
		return nil, os.NewSyscallError("flock", err)
	}
	return f, nil
}

// namespace returns the full name of a node's network namespace.
func (l *lease) namespace(node string) string { return namePrefix + l.id + "-" + node }

// release removes the lab's namespaces and directory.
func (l *lease) release() error {
	return errors.Join(removeLab(l.id), l.lock.Close())
}

// Sweep removes the leftovers of labs whose process was killed, and returns their identifiers.
func Sweep() ([]string, error) {
	entries, err := os.ReadDir(leaseRoot)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("listing the labs: %w", err)
	}
	var swept []string
	var errs []error
	for _, entry := range entries {
		lock, err := lockFile(filepath.Join(leaseRoot, entry.Name(), lockName), 0)
		if err != nil {
			continue // the lab is in use, or is being created or removed
		}
		if err := removeLab(entry.Name()); err != nil {
			errs = append(errs, err)
		} else {
			swept = append(swept, entry.Name())
		}
		_ = lock.Close()
	}
	return swept, errors.Join(errs...)
}

// removeLab removes the namespaces of a lab and then, if that succeeded, its directory.
func removeLab(id string) error {
	pattern := filepath.Join(netnsRoot, namePrefix+id+"-*")
	mounts, err := filepath.Glob(pattern)
	if err != nil {
		return err
	}
	var errs []error
	for _, path := range mounts {
		if err := unix.Unmount(path, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) {
			errs = append(errs, fmt.Errorf("unmounting %s: %w", path, err))
		}
		if err := os.Remove(path); err != nil {
			errs = append(errs, fmt.Errorf("removing a network namespace: %w", err))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(leaseRoot, id)); err != nil {
		return fmt.Errorf("removing the directory of a lab: %w", err)
	}
	return nil
}
