package nldump

import (
	"context"
	"encoding/binary"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// The layout of struct inet_diag_msg, and of struct inet_diag_sockid in it; see sock_diag(7).
const (
	socketFamilyAt      = 0
	socketStateAt       = 1
	socketRetransmitsAt = 3
	socketIDAt          = 4
	socketQueueAt       = 56
	socketUnackedAt     = 60
	socketUserAt        = 64
	socketInodeAt       = 68
	socketSize          = 72

	localPortAt  = 0
	remotePortAt = 2
	localAt      = 4
	remoteAt     = 20
	idSize       = 48
)

// The layout of struct tcp_info, as far as Linux 4.6 has it.
const (
	lastSentAt      = 44
	lastReceivedAt  = 52
	bytesAckedAt    = 120
	bytesReceivedAt = 128
	dataSegmentsAt  = 152
	infoSize        = 160
)

// infoAttribute is INET_DIAG_INFO, the attribute that holds a socket's struct tcp_info.
const infoAttribute = 2

// TCPStates is a set of states of TCP sockets, with one bit for each.
type TCPStates uint32

const (
	// Listening selects the sockets that wait for connections.
	Listening TCPStates = 1 << unix.BPF_TCP_LISTEN
	// Established selects the sockets whose handshake is complete, and that neither end has closed.
	Established TCPStates = 1 << unix.BPF_TCP_ESTABLISHED
	// Answerable selects the sockets whose handshake is complete, and that this end hasn't closed.
	Answerable TCPStates = Established | 1<<unix.BPF_TCP_CLOSE_WAIT
	// Connected selects the sockets that have a peer, apart from those in TIME_WAIT.
	Connected TCPStates = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_SYN_SENT | 1<<unix.BPF_TCP_SYN_RECV |
		1<<unix.BPF_TCP_FIN_WAIT1 | 1<<unix.BPF_TCP_FIN_WAIT2 | 1<<unix.BPF_TCP_CLOSE_WAIT |
		1<<unix.BPF_TCP_LAST_ACK | 1<<unix.BPF_TCP_CLOSING
)

// Socket is a TCP socket. An IPv6 socket with an IPv4 connection has IPv4 addresses.
type Socket struct {
	Local, Remote netip.AddrPort
	State         uint8  // such as unix.BPF_TCP_ESTABLISHED
	Inode         uint32 // zero if no program has the socket open
	OnlyIPv6      bool   // it listens, and has the option IPV6_V6ONLY
	Retransmits   uint8  // of the segment that it's waiting to have acknowledged
	Marked        bool   // it is connecting, and has a firewall mark
	// Queue is the number of connections that are waiting to be accepted if the socket listens. Otherwise it's the
	// number of bytes that the program has yet to read, in which the peer's FIN counts as one.
	Queue uint32
	Owner Owner
	// Activity is only set by TCPActivity and Closings.
	Activity

	family byte
	id     [idSize]byte
}

// Owner says who created a socket, which any process can find out. Listeners with the same Owner belong to one server,
// as far as we can tell. A server that drops its privileges has another User for its connections than for its listeners.
type Owner struct {
	User   uint32
	Cgroup uint64 // the ID in cgroup v2, where each systemd unit has its own; zero if the kernel doesn't report it
}

// Activity says when a connection last carried data.
type Activity struct {
	// SinceSent and SinceReceived are the times since the last data in each direction, or else since the handshake.
	SinceSent, SinceReceived time.Duration
	// Received is true if the peer has sent any data.
	Received bool
	// Transferred grows whenever the socket's program reads or writes, but not when the kernel merely sends or receives.
	Transferred uint64
}

// Request returns the message by which the kernel finds exactly this socket, as for SOCK_DESTROY.
func (s Socket) Request() []byte { return socketRequest(s.family, 1<<s.State, 0, s.id) }

// TCPSockets lists the TCP sockets in some states, and returns what the function keep makes of those that it accepts.
// The kernel needs the module tcp_diag.
func TCPSockets[T any](ctx context.Context, states TCPStates, keep func(Socket) (T, bool)) ([]T, error) {
	return tcpSockets(ctx, states, 0, anyPort, keep)
}

// TCPSocketsAt is like TCPSockets, but has the kernel leave out the sockets with another local port.
func TCPSocketsAt[T any](ctx context.Context, port uint16, states TCPStates, keep func(Socket) (T, bool)) ([]T, error) {
	return tcpSockets(ctx, states, 0, port, keep)
}

// TCPActivity is like TCPSockets, but also reads each socket's Activity, which takes longer.
func TCPActivity[T any](ctx context.Context, states TCPStates, keep func(Socket) (T, bool)) ([]T, error) {
	return tcpSockets(ctx, states, 1<<(infoAttribute-1), anyPort, keep)
}

const anyPort = 0

func tcpSockets[T any](
	ctx context.Context, states TCPStates, extensions byte, port uint16, keep func(Socket) (T, bool),
) ([]T, error) {
	decode := func(body []byte) (none T, ok bool) {
		if len(body) < socketSize {
			return none, false
		}
		return keep(decodeSocket(body))
	}
	var all []T
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		var id [idSize]byte
		binary.BigEndian.PutUint16(id[localPortAt:], port)
		request := socketRequest(family, states, extensions, id)
		found, err := list(ctx, unix.NETLINK_SOCK_DIAG, unix.SOCK_DIAG_BY_FAMILY, request, decode)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

// socketRequest returns a struct inet_diag_req_v2.
func socketRequest(family byte, states TCPStates, extensions byte, id [idSize]byte) []byte {
	request := []byte{family, unix.IPPROTO_TCP, extensions, 0} // the last byte is padding
	request = binary.NativeEndian.AppendUint32(request, uint32(states))
	return append(request, id[:]...)
}

func decodeSocket(body []byte) Socket {
	family := body[socketFamilyAt]
	id := body[socketIDAt:]
	return Socket{
		Local:       decodeEndpoint(family, id[localAt:], id[localPortAt:]),
		Remote:      decodeEndpoint(family, id[remoteAt:], id[remotePortAt:]),
		State:       body[socketStateAt],
		Inode:       Uint32(body[socketInodeAt:]),
		OnlyIPv6:    body[socketStateAt] == unix.BPF_TCP_LISTEN && isOnlyIPv6(body[socketSize:]),
		Queue:       Uint32(body[socketQueueAt:]),
		Owner:       decodeOwner(body),
		Activity:    decodeActivity(body),
		Retransmits: body[socketRetransmitsAt],
		Marked:      body[socketStateAt] == unix.BPF_TCP_SYN_SENT && isMarked(body[socketSize:]),
		family:      family,
		id:          [idSize]byte(id),
	}
}

func decodeOwner(body []byte) Owner {
	const cgroupID = 21 // INET_DIAG_CGROUP_ID
	owner := Owner{User: Uint32(body[socketUserAt:])}
	if value := Attribute(body[socketSize:], cgroupID); len(value) == 8 {
		owner.Cgroup = binary.NativeEndian.Uint64(value)
	}
	return owner
}

// decodeActivity returns the zero value if a socket's message has no struct tcp_info.
func decodeActivity(body []byte) Activity {
	info := Attribute(body[socketSize:], infoAttribute)
	if len(info) < infoSize {
		return Activity{}
	}
	read := binary.NativeEndian.Uint64(info[bytesReceivedAt:]) - uint64(Uint32(body[socketQueueAt:]))
	written := binary.NativeEndian.Uint64(info[bytesAckedAt:]) + uint64(Uint32(body[socketUnackedAt:]))
	return Activity{
		Transferred:   read + written,
		SinceSent:     time.Duration(Uint32(info[lastSentAt:])) * time.Millisecond,
		SinceReceived: time.Duration(Uint32(info[lastReceivedAt:])) * time.Millisecond,
		Received:      Uint32(info[dataSegmentsAt:]) > 0,
	}
}

// isOnlyIPv6 reads the option IPV6_V6ONLY from the attributes of a socket.
func isOnlyIPv6(attributes []byte) bool {
	const onlyIPv6 = 11 // INET_DIAG_SKV6ONLY
	value := Attribute(attributes, onlyIPv6)
	return len(value) == 1 && value[0] != 0
}

// isMarked reports whether the attributes of a socket have a firewall mark. The kernel only shows it to a process with
// CAP_NET_ADMIN.
func isMarked(attributes []byte) bool {
	const mark = 15 // INET_DIAG_MARK
	value := Attribute(attributes, mark)
	return len(value) == 4 && Uint32(value) != 0
}

// decodeEndpoint decodes the address and the port with which the two slices begin.
func decodeEndpoint(family byte, address, port []byte) netip.AddrPort {
	ip := netip.AddrFrom4([4]byte(address))
	if family == unix.AF_INET6 {
		ip = netip.AddrFrom16([16]byte(address)).Unmap()
	}
	return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(port))
}
