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

// The offsets of fields in these two structs.
const (
	diagFamilyAt   = 0 // in both
	diagProtocolAt = 1 // in the request
	diagStatesAt   = 4 // in the request
	diagPortAt     = 4
	diagAddressAt  = 8
	diagInodeAt    = 68
)

// listeningTCP asks the kernel for the listening TCP sockets. For /proc/net/tcp, the kernel would also walk through its
// table of connections, whose size grows with the memory of the host.
func listeningTCP() ([]socket, error) {
	var all []socket
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		request := make([]byte, diagRequestSize)
		request[diagFamilyAt] = family
		request[diagProtocolAt] = unix.IPPROTO_TCP
		const onlyListening = 1 << unix.BPF_TCP_LISTEN // each state has a bit
		binary.NativeEndian.PutUint32(request[diagStatesAt:], onlyListening)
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
	raw := body[diagAddressAt:]
	address := netip.AddrFrom16([16]byte(raw)).Unmap()
	if body[diagFamilyAt] == unix.AF_INET {
		address = netip.AddrFrom4([4]byte(raw))
	}
	port := binary.BigEndian.Uint16(body[diagPortAt:])
	inodeNumber := nldump.Uint32(body[diagInodeAt:])
	inode := strconv.FormatUint(uint64(inodeNumber), 10)
	return socket{at: netip.AddrPortFrom(address, port), inode: inode}, true
}
