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

// Namespace is a network namespace with its own host name, and a thread that starts processes in it. The processes
// get their death signal when that thread ends, so close the namespace only after they have ended.
type Namespace struct {
	Name  string // below netnsRoot
	FD    netns.NsHandle
	Links *netlink.Handle // netlink inside the namespace; usable from any thread
	calls chan func()     // the functions for the namespace's thread to run
	ended chan struct{}   // closed when the thread has run its last function
}

// NewNamespace creates a named namespace with lo up.
func NewNamespace(name string) (*Namespace, error) {
	n := &Namespace{
		Name:  name,
		FD:    netns.None(),
		calls: make(chan func()),
		ended: make(chan struct{}),
	}
	go osthread.Do(func() {
		defer close(n.ended)
		for call := range n.calls {
			call()
		}
	})
	if err := n.Do(n.enter); err != nil {
		n.Close()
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
func (n *Namespace) enter() (err error) {
	if err := unix.Unshare(unix.CLONE_NEWUTS); err != nil {
		return err
	}
	if n.FD, err = netns.NewNamed(n.Name); err != nil {
		return err
	}
	if n.Links, err = netlink.NewHandle(); err != nil {
		return fmt.Errorf("opening netlink: %w", err)
	}
	return SetUp(n, "lo")
}

// Path returns the file that represents the namespace.
func (n *Namespace) Path() string { return filepath.Join(netnsRoot, n.Name) }

// Change changes an interface of the namespace. The parameter what describes the change in error messages, for
// example "setting up".
func (n *Namespace) Change(what, name string, do func(netlink.Link) error) error {
	link, err := n.Links.LinkByName(name)
	if err == nil {
		err = do(link)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", what, name, err)
	}
	return nil
}

// Do runs fn on the namespace's thread. Sockets opened and processes started by
// fn belong to the namespace.
func (n *Namespace) Do(fn func() error) error {
	done := make(chan error)
	n.calls <- func() { done <- fn() }
	return <-done
}

// SysctlSetting is a value for a kernel parameter.
type SysctlSetting struct {
	Path  string // below /proc/sys
	Value string
}

// Sysctl sets kernel parameters.
func (n *Namespace) Sysctl(settings ...SysctlSetting) error {
	return n.Do(func() error {
		for _, s := range settings {
			file := filepath.Join("/proc/sys", s.Path)
			if err := os.WriteFile(file, []byte(s.Value), 0); err != nil {
				return fmt.Errorf("setting %s to %s in %s: %w", s.Path, s.Value, n.Name, err)
			}
		}
		return nil
	})
}

// Close ends the thread. The lease removes the mount of the namespace.
func (n *Namespace) Close() {
	close(n.calls)
	<-n.ended
	if n.Links != nil {
		n.Links.Close()
	}
	if n.FD.IsOpen() {
		_ = n.FD.Close()
	}
}
