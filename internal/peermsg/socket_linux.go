package peermsg

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// bindTo binds a socket to an interface.
func bindTo(c syscall.RawConn, ifname string) error {
	return control(c, func(fd int) error { return unix.BindToDevice(fd, ifname) })
}

// sharePort sets whether a socket shares its port with other sockets that do so. The kernel allows that only among the
// sockets of one user.
func sharePort(c syscall.RawConn, on bool) error {
	value := 0
	if on {
		value = 1
	}
	return control(c, func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, value) })
}

// ignoreMulticast spares a socket the groups that others have joined. Linux before 4.20 cannot do that for IPv6, which
// only counts as dropped datagrams.
func ignoreMulticast(c syscall.RawConn) {
	_ = c.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_MULTICAST_ALL, 0)
		_ = unix.SetsockoptInt(int(fd), unix.SOL_IPV6, unix.IPV6_MULTICAST_ALL, 0)
	})
}

// control calls a function with the descriptor of a socket.
func control(c syscall.RawConn, do func(fd int) error) error {
	var err error
	if controlErr := c.Control(func(fd uintptr) { err = do(int(fd)) }); controlErr != nil {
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
