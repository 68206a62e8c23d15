package peer

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// bindTo binds a socket to an interface.
func bindTo(c syscall.RawConn, ifname string) error {
	var err error
	bind := func(fd uintptr) { err = unix.BindToDevice(int(fd), ifname) }
	if controlErr := c.Control(bind); controlErr != nil {
		return controlErr
	}
	return err
}

// interfaceUnchanged reports whether the name of the socket's interface still belongs to that interface. It is called
// for each message, so it does not list all interfaces: with vmac there is one for each virtual router.
func (s *socket) interfaceUnchanged() (same bool) {
	request, err := unix.NewIfreq(s.ifi.Name)
	if err != nil {
		return false
	}
	raw, err := s.conn.(syscall.Conn).SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) {
		err := unix.IoctlIfreq(int(fd), unix.SIOCGIFINDEX, request)
		same = err == nil && int(request.Uint32()) == s.ifi.Index
	})
	return same
}
