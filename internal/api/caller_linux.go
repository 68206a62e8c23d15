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
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // after an error, the process stays unknown
			if peer, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
				pid = int(peer.Pid)
				uid = peer.Uid
				known = true
			}
		})
	}
	return pid, uid, known
}
