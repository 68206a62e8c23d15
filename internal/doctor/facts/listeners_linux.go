package facts

import (
	"context"
	"strconv"

	"github.com/haldir-lb/haldir/internal/util/nldump"
)

// listeningTCP asks the kernel for the listening TCP sockets. For /proc/net/tcp, the kernel would also walk through its
// table of connections, whose size grows with the memory of the host.
func listeningTCP() ([]socket, error) {
	return nldump.TCPSockets(context.Background(), nldump.Listening, func(s nldump.Socket) (socket, bool) {
		inode := strconv.FormatUint(uint64(s.Inode), 10)
		return socket{at: s.Local, inode: inode, onlyIPv6: s.OnlyIPv6 && s.Local.Addr().IsUnspecified()}, true
	})
}
