package facts

import (
	"context"
	"strconv"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// listeningTCP gets the listening TCP sockets over netlink. That's cheaper than reading /proc/net/tcp, which also makes
// the kernel walk its connection table, whose size grows with the host's memory.
func listeningTCP() ([]socket, error) {
	return nldump.TCPSockets(context.Background(), nldump.Listening, func(s nldump.Socket) (socket, bool) {
		inode := strconv.FormatUint(uint64(s.Inode), 10)
		return socket{at: s.Local, inode: inode, onlyIPv6: s.OnlyIPv6 && s.Local.Addr().IsUnspecified()}, true
	})
}
