package peer

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// bindTo binds a socket to an interface.
func bindTo(c syscall.RawConn, ifname string) error {
	var err error
	if e := c.Control(func(fd uintptr) { err = unix.BindToDevice(int(fd), ifname) }); e != nil {
		return e
	}
	return err
}
