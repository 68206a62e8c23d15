package healthcheck

import "golang.org/x/sys/unix"

// idleLimit is the number of sockets of each kind that are kept for later connections. Creating a socket, adding it
// to the poller and closing it would take a third of the time of a check.
const idleLimit = 2 * connectBatch

// poolKey identifies sockets that can replace one another.
type poolKey struct {
	family        int
	fullHandshake bool // the sockets complete the handshake; see neverComplete
}

// connect starts a connection. It returns the socket even after an error, or -1 if there is no socket.
func (c *connector) connect(t Target) (socket int, err error) {
	family, to := addressOf(t.Address)
	key := poolKey{family: family, fullHandshake: t.Reset}
	if idle := c.idle[key]; len(idle) > 0 {
		socket = idle[len(idle)-1]
		c.idle[key] = idle[:len(idle)-1]
		return socket, connectNow(socket, &to)
	}

	socket, err = unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, unix.IPPROTO_TCP)
	if err != nil {
		return -1, err
	}
	prepare := closeOption(t, neverComplete)
	if err := prepare(uintptr(socket)); err != nil {
		return socket, err
	}
	if err := connectNow(socket, &to); err != nil {
		return socket, err
	}
	return socket, c.poller.add(socket)
}

// reset ends the connection to t and keeps the socket for reuse.
func (c *connector) reset(socket int, t Target) {
	family, _ := addressOf(t.Address)
	key := poolKey{family: family, fullHandshake: t.Reset}
	if len(c.idle[key]) == idleLimit {
		_ = unix.Close(socket)
		return
	}
	if err := connectNow(socket, &nowhere); err != nil {
		_ = unix.Close(socket)
		return
	}
	c.idle[key] = append(c.idle[key], socket)
}
