package peermsg

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"syscall"
)

// reservation keeps other users of this host from sending with the source port Port, by which nodes recognize each
// other. The sockets of the interfaces are not enough: anyone could bind the port on another interface, and still send
// through ours. So this socket has the port on all interfaces. Nothing reads it.
type reservation struct {
	conn *net.UDPConn // nil until take succeeds
}

func (r *reservation) held() bool { return r.conn != nil }

// take reserves the port. It fails while any socket has the port, even one of ours.
func (r *reservation) take(ctx context.Context) error {
	prepare := func(_, _ string, c syscall.RawConn) error {
		ignoreMulticast(c)
		return nil
	}
	config := net.ListenConfig{Control: prepare}
	conn, err := config.ListenPacket(ctx, "udp", ":"+strconv.Itoa(Port))
	if err != nil {
		return fmt.Errorf("reserving the port for messages between nodes: %w", err)
	}
	r.conn = conn.(*net.UDPConn)
	_ = r.conn.SetReadBuffer(0) // the kernel's minimum
	return nil
}

// share lets other sockets of this user bind the port, or ends that. While the port is shared, the reservation may get
// their datagrams.
func (r *reservation) share(on bool) {
	if !r.held() {
		return
	}
	if raw, err := r.conn.SyscallConn(); err == nil {
		_ = sharePort(raw, on) // if this fails, so does the bind
	}
}

func (r *reservation) release() {
	if r.held() {
		_ = r.conn.Close()
		r.conn = nil
	}
}
