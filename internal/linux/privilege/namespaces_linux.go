package privilege

import (
	"fmt"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/osthread"
)

// TryNamespaces returns an error unless this process may build hosts in namespaces, as the lab and the tests do. It
// tries that, because neither the user nor the capabilities show what a container forbids. It leaves nothing behind.
func TryNamespaces() (err error) {
	osthread.Do(func() { err = buildHost() })
	if err != nil {
		return fmt.Errorf("this process cannot set up network namespaces (%w)", err)
	}
	return nil
}

// buildHost moves this thread into new namespaces, and changes something of each kind there.
func buildHost() error {
	if err := unix.Unshare(unix.CLONE_NEWNET | unix.CLONE_NEWNS | unix.CLONE_NEWUTS); err != nil {
		return os.NewSyscallError("unshare", err)
	}
	// Unlike a new mount, this change cannot spread to the host. Also, /proc is a mount point even after a chroot.
	if err := unix.Mount("", "/proc", "", unix.MS_PRIVATE, ""); err != nil {
		return os.NewSyscallError("mount", err)
	}
	loopback := &netlink.Device{Name: "lo"}
	if err := netlink.LinkSetUp(loopback); err != nil {
		return fmt.Errorf("setting up lo: %w", err)
	}
	packets, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("opening a packet socket: %w", err)
	}
	_ = unix.Close(packets)
	return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0)
}
