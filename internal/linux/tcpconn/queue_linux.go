package tcpconn

import (
	"context"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// Listener identifies the sockets that listen on one address and port. Addr is zero if they listen on all addresses,
// in either IP family.
type Listener struct {
	Addr netip.Addr
	Port uint16
}

// ListenerAt returns the Listener of a socket that's bound to the given address.
func ListenerAt(bound netip.AddrPort) Listener {
	if bound.Addr().IsUnspecified() {
		return Listener{Port: bound.Port()}
	}
	return Listener{Addr: bound.Addr(), Port: bound.Port()}
}

// Owners returns who has created each of this host's listeners. Its cost doesn't depend on the number of connections.
func Owners(ctx context.Context) (map[Listener]nldump.Owner, error) {
	all := make(map[Listener]nldump.Owner)
	_, err := nldump.TCPSockets(ctx, nldump.Listening, func(s nldump.Socket) (none struct{}, keep bool) {
		all[ListenerAt(s.Local)] = s.Owner
		return none, false
	})
	return all, describeListing(err)
}

// Queues holds the number of connections that are waiting for each of this host's listeners to accept them.
type Queues map[Listener]int

// ReadQueues returns the length of every listener's accept queue. Its cost doesn't depend on the number of connections.
func ReadQueues(ctx context.Context) (Queues, error) {
	all := make(Queues)
	_, err := nldump.TCPSockets(ctx, nldump.Listening, func(s nldump.Socket) (none struct{}, keep bool) {
		all[ListenerAt(s.Local)] += int(s.Queue)
		return none, false
	})
	if err != nil {
		return nil, describeListing(err)
	}
	return all, nil
}

// ListenerOf returns the listener that gets the connections to a local address and port, if there is one.
func (q Queues) ListenerOf(local netip.AddrPort) (l Listener, found bool) {
	l = ListenerAt(local)
	if _, found = q[l]; !found {
		l.Addr = netip.Addr{}
		_, found = q[l]
	}
	return l, found
}

// Load sums up the connections of one listener.
type Load struct {
	// Queued holds the connections in the accept queue. Oldest is the one at its head, or one that arrived in the same
	// clock tick, and Waited is how long it has been there.
	Queued map[Connection]bool
	Oldest Connection
	Waited time.Duration
	// Waiting has an entry for each local address that has connections in the accept queue. It's true if one of their
	// clients is still connected or has sent data, which sets it apart from a port scan.
	Waiting map[netip.Addr]bool
}

// ReadLoads returns the Load of each listener that has connections. It keeps no accepted socket in memory, because a
// proxy may have millions.
func (q Queues) ReadLoads(ctx context.Context) (map[Listener]*Load, error) {
	all := make(map[Listener]*Load)
	_, err := nldump.TCPActivity(ctx, nldump.Answerable, func(s nldump.Socket) (none struct{}, keep bool) {
		if l, found := q.ListenerOf(s.Local); found {
			if all[l] == nil {
				all[l] = &Load{Queued: make(map[Connection]bool), Waiting: make(map[netip.Addr]bool)}
			}
			all[l].add(s)
		}
		return none, false
	})
	if err != nil {
		return nil, describeListing(err)
	}
	return all, nil
}

func (l *Load) add(s nldump.Socket) {
	if s.Inode == 0 {
		isClient := s.State == unix.BPF_TCP_ESTABLISHED || s.Received
		l.Waiting[s.Local.Addr()] = l.Waiting[s.Local.Addr()] || isClient
		c := Connection{Local: s.Local, Remote: s.Remote}
		l.Queued[c] = true
		if l.Oldest == (Connection{}) || s.SinceSent > l.Waited {
			l.Oldest = c
			l.Waited = s.SinceSent
		}
	}
}
