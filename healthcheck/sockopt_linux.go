package healthcheck

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// resetOnClose makes a socket reset its connection when it is closed, whatever the state of the connection. Call it
// before the socket connects.
func resetOnClose(socket uintptr) error {
	return unix.SetsockoptLinger(int(socket), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
}

// neverComplete makes the socket send a reset instead of the last packet of the handshake if the server's host
// accepts the connection. The server program never sees the connection, so it does not log or count it, and
// neither host keeps an entry. If the reset is lost, the server's host repeats its SYN-ACK and gets another reset.
// Call it before the socket connects.
func neverComplete(socket uintptr) error {
	resetErr := resetOnClose(socket)
	// On a client, TCP_DEFER_ACCEPT delays the last packet by up to 200 ms. The check closes the socket before that.
	deferErr := unix.SetsockoptInt(int(socket), unix.IPPROTO_TCP, unix.TCP_DEFER_ACCEPT, 1)
	return errors.Join(resetErr, deferErr)
}

// markSocket sets the firewall mark of all packets of the socket.
func markSocket(socket uintptr, mark uint32) error {
	if err := unix.SetsockoptInt(int(socket), unix.SOL_SOCKET, unix.SO_MARK, int(mark)); err != nil {
		return fmt.Errorf("%w: marking its packets: %w", errCannotCheck, err)
	}
	return bindSocket(socket, "")
}

// bindSocket binds the socket to an interface, if one is given. It also delays the choice of the local port until the
// socket connects, even if the socket is bound to an address first. One port can then serve many targets.
func bindSocket(socket uintptr, iface string) error {
	err := unix.SetsockoptInt(int(socket), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
	if iface != "" {
		err = errors.Join(err, unix.BindToDevice(int(socket), iface))
	}
	if err != nil {
		return fmt.Errorf("%w: binding its socket to %q: %w", errCannotCheck, iface, err)
	}
	return nil
}
