package tcpconn

import (
	"context"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// Flow is a socket, and what its program has done with it.
type Flow struct {
	Socket
	nldump.Activity
	Accepted bool
	Unread   int // the number of bytes that the program has yet to read
}

// Flows returns the sockets at some addresses that this host hasn't closed yet.
func Flows(ctx context.Context, addresses []netip.Addr) ([]Flow, error) {
	wanted := setOf(addresses)
	all, err := nldump.TCPActivity(ctx, nldump.Answerable, func(s nldump.Socket) (Flow, bool) {
		if !wanted[s.Local.Addr()] {
			return Flow{}, false
		}
		f := Flow{Activity: s.Activity, Accepted: s.Inode != 0, Unread: int(s.Queue)}
		f.Socket = Socket{Connection: Connection{Local: s.Local, Remote: s.Remote}, Request: s.Request()}
		if s.State == unix.BPF_TCP_CLOSE_WAIT { // the client's FIN counts as a byte
			f.Unread = max(0, f.Unread-1)
		}
		return f, true
	})
	return all, describeListing(err)
}
