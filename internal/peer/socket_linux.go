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

// current reports whether the name of the socket's interface still belongs to that interface. It is called for each
// message, so it does not list all interfaces: with vmac there is one for each virtual router.
func (s *socket) current() (same bool) {
	request, invalid := unix.NewIfreq(s.ifi.Name)
	raw, closed := s.conn.(syscall.Conn).SyscallConn()
	if invalid != nil || closed != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) {
		same = unix.IoctlIfreq(int(fd), unix.SIOCGIFINDEX, request) == nil && int(request.Uint32()) == s.ifi.Index
	})
	return same
}
