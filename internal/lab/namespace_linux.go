package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/osthread"
)

// namespace is a network namespace with its own host name, and a thread that starts processes in it. The processes
// get their death signal when that thread ends, so close the namespace only after they have ended.
type namespace struct {
	name  string // below netnsRoot
	fd    netns.NsHandle
	links *netlink.Handle // netlink inside the namespace; usable from any thread
	calls chan func()     // the functions for the namespace's thread to run
	ended chan struct{}   // closed when the thread has run its last function
}

// newNamespace creates a named namespace with lo up.
func newNamespace(name string) (*namespace, error) {
	n := &namespace{
		name:  name,
		fd:    netns.None(),
		calls: make(chan func()),
		ended: make(chan struct{}),
	}
	go osthread.Do(func() {
		defer close(n.ended)
		for call := range n.calls {
			call()
		}
	})
	if err := n.do(n.enter); err != nil {
		n.close()
		return nil, fmt.Errorf("making network namespace %s: %w", name, err)
	}
	return n, nil
}

// mountNetnsRoot makes the directory of named namespaces a mount point, as ip-netns(8) does at its first use. If
// ip-netns did that while a lab runs, the new mount would hide the lab's mounts, and they could no longer be removed.
func mountNetnsRoot() error {
	if err := os.MkdirAll(netnsRoot, 0o755); err != nil {
		return err
	}
	share := func() error {
		return unix.Mount("", netnsRoot, "none", unix.MS_SHARED|unix.MS_REC, "")
	}
	if err := share(); !errors.Is(err, unix.EINVAL) {
		return err
	}
	// EINVAL means that the directory is not a mount point yet.
	bindErr := unix.Mount(netnsRoot, netnsRoot, "none", unix.MS_BIND|unix.MS_REC, "")
	return errors.Join(bindErr, share())
}

// enter creates the namespaces, and moves the calling thread into them.
func (n *namespace) enter() (err error) {
	if err := unix.Unshare(unix.CLONE_NEWUTS); err != nil {
		return err
	}
	if n.fd, err = netns.NewNamed(n.name); err != nil {
		return err
	}
	if n.links, err = netlink.NewHandle(); err != nil {
		return fmt.Errorf("opening netlink: %w", err)
	}
	return setUp(n, "lo")
}

// path returns the file that represents the namespace.
func (n *namespace) path() string { return filepath.Join(netnsRoot, n.name) }

// change changes an interface of the namespace. The parameter what describes the change in error messages, for
// example "setting up".
func (n *namespace) change(what, name string, do func(netlink.Link) error) error {
	link, err := n.links.LinkByName(name)
	if err == nil {
		err = do(link)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", what, name, err)
	}
	return nil
}

// do runs fn on the namespace's thread. Sockets opened and processes started by
// fn belong to the namespace.
func (n *namespace) do(fn func() error) error {
	done := make(chan error)
	n.calls <- func() { done <- fn() }
	return <-done
}

// sysctlSetting is a value for a kernel parameter.
type sysctlSetting struct {
	path  string // below /proc/sys
	value string
}

// sysctl sets kernel parameters.
func (n *namespace) sysctl(settings ...sysctlSetting) error {
	return n.do(func() error {
		for _, s := range settings {
			file := filepath.Join("/proc/sys", s.path)
			if err := os.WriteFile(file, []byte(s.value), 0); err != nil {
				return fmt.Errorf("setting %s to %s in %s: %w", s.path, s.value, n.name, err)
			}
		}
		return nil
	})
}

// close ends the thread. The lease removes the mount of the namespace.
func (n *namespace) close() {
	close(n.calls)
	<-n.ended
	if n.links != nil {
		n.links.Close()
	}
	if n.fd.IsOpen() {
		_ = n.fd.Close()
	}
}
