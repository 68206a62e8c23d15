package api

import (
	"net"

	"golang.org/x/sys/unix"
)

// peerOf identifies the process at the other end of a Unix socket.
func peerOf(conn net.Conn) (pid int, uid uint32, known bool) {
	c, ok := conn.(*net.UnixConn)
	if !ok {
		return 0, 0, false
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return 0, 0, false
	}
	_ = raw.Control(func(fd uintptr) { // after an error, the process stays unknown
		peer, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		if err == nil {
			pid = int(peer.Pid)
			uid = peer.Uid
			known = true
		}
	})
	return pid, uid, known
}
