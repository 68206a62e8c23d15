package rawip

import (
	"fmt"
	"net"
	"os"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Filter attaches a BPF program to a socket, so that the socket receives only messages that the program accepts.
func Filter(fd int, program []bpf.Instruction) error {
	raw, err := bpf.Assemble(program)
	if err != nil {
		return err
	}
	filter := make([]unix.SockFilter, len(raw))
	for i, r := range raw {
		filter[i] = unix.SockFilter{Code: r.Op, Jt: r.Jt, Jf: r.Jf, K: r.K}
	}
	attached := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	err = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &attached)
	return os.NewSyscallError("setsockopt", err)
}

// Listen opens a packet socket on an interface. The socket receives the frames of one Ethernet type that the BPF
// program accepts.
func Listen(ifi *net.Interface, kind packet.Type, etherType int, program []bpf.Instruction) (*packet.Conn, error) {
	filter, err := bpf.Assemble(program)
	if err != nil {
		return nil, fmt.Errorf("assembling the filter: %w", err)
	}
	return packet.Listen(ifi, kind, etherType, &packet.Config{Filter: filter})
}

// SetReadBuffer sets the size of a socket's receive buffer, regardless of net.core.rmem_max. That needs CAP_NET_ADMIN,
// and without it the socket keeps the default size.
func SetReadBuffer(conn *packet.Conn, size int) {
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, size)
		})
	}
}
