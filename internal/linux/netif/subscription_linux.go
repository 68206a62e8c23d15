package netif

import (
	"context"
	"syscall"

	"github.com/mdlayher/socket"
	"golang.org/x/sys/unix"
)

// subscription receives notifications of rtnetlink. The netlink library would allocate 64 KiB for each, and a takeover
// can cause thousands.
type subscription struct {
	conn   *socket.Conn
	buffer []byte
}

// subscribe joins the groups in a mask. The kernel queues up to queueSize bytes.
func subscribe(groups uint32, queueSize int) (*subscription, error) {
	conn, err := socket.Socket(unix.AF_NETLINK, unix.SOCK_RAW, unix.NETLINK_ROUTE, "netlink", nil)
	if err != nil {
		return nil, err
	}
	s := &subscription{conn: conn, buffer: make([]byte, 64<<10)}
	if err := conn.Bind(&unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: groups}); err != nil {
		s.close()
		return nil, err
	}
	_ = conn.SetReadBuffer(queueSize) // without privilege, the limit of the system applies
	return s, nil
}

// receive waits for messages of the kernel. They are valid until the next call.
func (s *subscription) receive() ([]syscall.NetlinkMessage, error) {
	for {
		n, from, err := s.conn.Recvfrom(context.Background(), s.buffer, 0)
		if err != nil {
			return nil, err
		}
		sender, ok := from.(*unix.SockaddrNetlink)
		fromKernel := ok && sender.Pid == 0
		if fromKernel {
			return syscall.ParseNetlinkMessage(s.buffer[:n])
		}
	}
}

func (s *subscription) close() { _ = s.conn.Close() }
