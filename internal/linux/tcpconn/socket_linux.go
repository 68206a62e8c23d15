package tcpconn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// The layout of struct inet_diag_msg, and of struct inet_diag_sockid in it; see sock_diag(7).
const (
	stateAt = 1
	idAt    = 4
	idSize  = 48
	inodeAt = 68
	msgSize = 72

	localPortAt  = 0
	remotePortAt = 2
	localAt      = 4
	remoteAt     = 20
)

// openStates are the states of a socket that has a peer.
const openStates = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_SYN_SENT | 1<<unix.BPF_TCP_SYN_RECV |
	1<<unix.BPF_TCP_FIN_WAIT1 | 1<<unix.BPF_TCP_FIN_WAIT2 | 1<<unix.BPF_TCP_CLOSE_WAIT |
	1<<unix.BPF_TCP_LAST_ACK | 1<<unix.BPF_TCP_CLOSING

// diagRequest returns a struct inet_diag_req_v2.
func diagRequest(family byte, id []byte) []byte {
	request := []byte{family, unix.IPPROTO_TCP, 0, 0} // no extensions, and padding
	request = binary.NativeEndian.AppendUint32(request, openStates)
	return append(request, id...)
}

// readSockets returns the open sockets at some addresses. An IPv6 socket may have an IPv4 connection.
func readSockets(wanted map[netip.Addr]bool) (all []Socket, err error) {
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		request := nl.NewNetlinkRequest(unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
		anySocket := make([]byte, idSize)
		request.AddRawData(diagRequest(family, anySocket))
		err := request.ExecuteIter(unix.NETLINK_SOCK_DIAG, unix.SOCK_DIAG_BY_FAMILY, func(message []byte) bool {
			if len(message) < msgSize || finished(message) {
				return true
			}
			id := message[idAt : idAt+idSize]
			c := Connection{
				Local:  endpoint(family, id[localAt:], id[localPortAt:]),
				Remote: endpoint(family, id[remoteAt:], id[remotePortAt:]),
			}
			if wanted[c.Local.Addr()] {
				all = append(all, Socket{Connection: c, Request: diagRequest(family, id)})
			}
			return true
		})
		if err != nil {
			return nil, fmt.Errorf("listing TCP sockets (the kernel needs the module tcp_diag): %w", err)
		}
	}
	return all, nil
}

// finished reports whether the server has closed a socket, and the client has received everything.
func finished(message []byte) bool {
	if message[stateAt] != unix.BPF_TCP_FIN_WAIT2 {
		return false
	}
	inode := binary.NativeEndian.Uint32(message[inodeAt:])
	return inode == 0 // no program has the socket open
}

// endpoint decodes the address and the port with which the two slices begin.
func endpoint(family byte, address, port []byte) netip.AddrPort {
	ip := netip.AddrFrom4([4]byte(address))
	if family == unix.AF_INET6 {
		ip = netip.AddrFrom16([16]byte(address)).Unmap()
	}
	return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(port))
}

// Reset closes sockets, as ss --kill does. Their programs get an error. Their peers get a reset, if this host can
// send from the address. Sockets that no longer exist are skipped.
func Reset(sockets []Socket) error {
	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return fmt.Errorf("closing sockets: %w", err)
	}
	defer func() { _ = conn.Close() }()
	header := netlink.Header{Type: unix.SOCK_DESTROY, Flags: netlink.Request | netlink.Acknowledge}
	unsupported := 0
	for _, s := range sockets {
		_, err := conn.Execute(netlink.Message{Header: header, Data: s.Request})
		gone := errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESTALE)
		switch {
		case errors.Is(err, unix.EOPNOTSUPP): // older kernels also answer this for a socket that is in TIME_WAIT by now
			unsupported++
		case err != nil && !gone:
			return fmt.Errorf("closing the connection of %v to %v: %w", s.Remote, s.Local, err)
		}
	}
	if unsupported > 0 && unsupported == len(sockets) {
		return ErrCannotReset
	}
	return nil
}
