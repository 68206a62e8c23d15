package vrrpsock

import (
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/vrrp"
)

// Listen opens an IPv4 socket like [Network.Open], but returns it as a file that can be passed to another process. That
// process calls [FilePort], and then receives the packets that have arrived in the meantime.
func Listen(ifname string) (*os.File, error) {
	p, err := open(ifname, vrrp.IPv4, nil)
	if err != nil {
		return nil, fmt.Errorf("listening on %s: %w", ifname, err)
	}
	err = p.socket.ready.Close() // the other process makes its own epoll instance
	return p.socket.file, err
}

// FilePort turns a socket that [Listen] opened, possibly in another process, into a port, and also returns the name of
// its interface. It closes the file.
func FilePort(socket *os.File) (ifname string, _ vrrp.Port, err error) {
	defer func() { _ = socket.Close() }() // FilePacketConn works on a duplicate
	ifname, err = unix.GetsockoptString(int(socket.Fd()), unix.SOL_SOCKET, unix.SO_BINDTODEVICE)
	if err != nil {
		return "", nil, fmt.Errorf("taking over a VRRP socket: finding its interface: %w", err)
	}
	conn, err := net.FilePacketConn(socket)
	if err != nil {
		return "", nil, fmt.Errorf("taking over the VRRP socket on %s: %w", ifname, err)
	}
	p, err := newPort(conn, ifname, vrrp.IPv4, nil)
	if err != nil {
		return "", nil, fmt.Errorf("taking over the VRRP socket on %s: %w", ifname, err)
	}
	return ifname, p, nil
}
