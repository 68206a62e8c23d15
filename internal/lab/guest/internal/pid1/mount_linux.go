package pid1

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// mounts are the file systems to mount, in this order.
var mounts = [...]struct{ kind, at, options string }{
	{"proc", "/proc", ""},
	{"sysfs", "/sys", ""},
	{"devtmpfs", "/dev", "mode=0755"},
	{"devpts", "/dev/pts", "mode=0620,ptmxmode=0666"},
	{"tmpfs", "/dev/shm", "mode=1777"},
	{"tmpfs", "/run", "mode=0755"},
	{"tmpfs", "/tmp", "mode=1777"},
}

// devices are the links that devtmpfs does not create.
var devices = [...]struct{ target, link string }{
	{"/proc/self/fd", "/dev/fd"},
	{"/proc/self/fd/0", "/dev/stdin"},
	{"/proc/self/fd/1", "/dev/stdout"},
	{"/proc/self/fd/2", "/dev/stderr"},
}

func mountAll() error {
	for _, m := range mounts {
		if err := os.MkdirAll(m.at, 0o755); err != nil {
			return err
		}
		if err := unix.Mount(m.kind, m.at, m.kind, unix.MS_NOSUID, m.options); err != nil {
			return fmt.Errorf("mounting %s on %s: %w", m.kind, m.at, err)
		}
	}
	// A program that opens this device loads its module.
	if err := os.Mkdir("/dev/net", 0o755); err != nil {
		return err
	}
	tunDevice := unix.Mkdev(10, 200) // as in the kernel's Documentation/admin-guide/devices.txt
	if err := unix.Mknod("/dev/net/tun", unix.S_IFCHR|0o666, int(tunDevice)); err != nil {
		return fmt.Errorf("creating /dev/net/tun: %w", err)
	}
	for _, d := range devices {
		if err := os.Symlink(d.target, d.link); err != nil {
			return err
		}
	}
	return nil
}
