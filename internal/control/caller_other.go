//go:build !linux

package control

import (
	"net"
)

func peerOf(net.Conn) (pid int, uid uint32, known bool) { return 0, 0, false }
