//go:build !linux

package api

import (
	"net"
)

func peerOf(net.Conn) (pid int, uid uint32, known bool) { return 0, 0, false }
