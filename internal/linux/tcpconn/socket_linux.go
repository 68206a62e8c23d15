package tcpconn

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// finSent lists the states of a socket that's waiting for its FIN to be acknowledged.
var finSent = []uint8{unix.BPF_TCP_FIN_WAIT1, unix.BPF_TCP_CLOSING, unix.BPF_TCP_LAST_ACK}

// readSockets returns the open sockets at some addresses.
func readSockets(wanted map[netip.Addr]bool) ([]Socket, error) {
	all, err := nldump.TCPSockets(context.Background(), nldump.Connected, func(s nldump.Socket) (Socket, bool) {
		if !wanted[s.Local.Addr()] || finished(s) {
			return Socket{}, false
		}
		c := Connection{Local: s.Local, Remote: s.Remote, Unanswered: unanswered(s)}
		closed := s.Inode == 0 && slices.Contains(finSent, s.State)
		return Socket{Connection: c, Closed: closed, Request: s.Request()}, true
	})
	if err != nil {
		return nil, describeListing(err)
	}
	return all, nil
}

// unanswered returns the value of Connection.Unanswered. This host answers its own programs so quickly that only a
// retransmission shows that something is wrong. Sockets with a firewall mark don't count in that case, because haldir's
// own checks through a VIP have one.
func unanswered(s nldump.Socket) bool {
	if s.State != unix.BPF_TCP_SYN_SENT {
		return false
	}
	return (s.Retransmits > 0 && !s.Marked) || !HasLocalRoute(s.Remote.Addr())
}

// Listeners returns the addresses and ports on which this host accepts TCP connections.
func Listeners() ([]netip.AddrPort, error) {
	local := func(s nldump.Socket) (netip.AddrPort, bool) { return s.Local, true }
	all, err := nldump.TCPSockets(context.Background(), nldump.Listening, local)
	if err != nil {
		return nil, fmt.Errorf("listing TCP listeners: %w", err)
	}
	return all, nil
}

// finished reports whether the server has closed a socket, and the client has received everything.
func finished(s nldump.Socket) bool { return s.State == unix.BPF_TCP_FIN_WAIT2 && s.Inode == 0 }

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
