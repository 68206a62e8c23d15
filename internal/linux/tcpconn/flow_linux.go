package tcpconn

import (
	"context"
	"net/netip"
	"time"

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

// shortRequest is the size up to which a working server has room to read a request. It leaves a larger one unread on
// purpose while its backend isn't ready.
const shortRequest = 4096

// IsShort reports whether whatever the program has yet to read is no more than a short request.
func (f Flow) IsShort() bool { return f.Unread <= shortRequest }

// Serves reports whether this host has open connections at some addresses, and isn't ignoring them. That's the case if
// it has just used one, or if no short request is waiting and the server isn't suspended. An operator's SSH session
// doesn't count.
func Serves(ctx context.Context, addresses []netip.Addr) bool {
	const sshPort, recently = 22, time.Second
	if len(addresses) == 0 {
		return false
	}
	flows, _ := Flows(ctx, addresses) // without the list, we know of none
	var open, ignores bool
	for _, f := range flows {
		if !f.Accepted || f.Local.Port() == sshPort {
			continue
		}
		if f.SinceSent < recently || (f.Unread == 0 && f.SinceReceived < recently) {
			return true
		}
		open = true
		ignores = ignores || (f.Unread > 0 && f.IsShort() && f.SinceReceived >= recently)
	}
	return open && !ignores && !Suspended(ctx, flows, nil)
}
