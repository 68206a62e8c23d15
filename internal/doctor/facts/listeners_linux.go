package facts

import (
	"context"
	"encoding/binary"
	"net/netip"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/util/nldump"
)

// The sizes of struct inet_diag_req_v2 and struct inet_diag_msg, in sock_diag(7).
const (
	diagRequestSize = 56
	diagMessageSize = 72
)

// listeningTCP asks the kernel for the listening TCP sockets. For /proc/net/tcp, the kernel would also walk through its
// table of connections, whose size grows with the memory of the host.
func listeningTCP() ([]socket, error) {
	var all []socket
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		request := []byte{0: family, 1: unix.IPPROTO_TCP, diagRequestSize - 1: 0}
		binary.NativeEndian.PutUint32(request[4:], 1<<unix.BPF_TCP_LISTEN)
		found, err := nldump.Sockets(context.Background(), request, decodeSocket)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

func decodeSocket(body []byte) (socket, bool) {
	if len(body) < diagMessageSize {
		return socket{}, false
	}
	address := netip.AddrFrom16([16]byte(body[8:])).Unmap()
	if body[0] == unix.AF_INET {
		address = netip.AddrFrom4([4]byte(body[8:]))
	}
	port := binary.BigEndian.Uint16(body[4:])
	inode := strconv.FormatUint(uint64(nldump.Uint32(body[68:])), 10)
	return socket{at: netip.AddrPortFrom(address, port), inode: inode}, true
}
