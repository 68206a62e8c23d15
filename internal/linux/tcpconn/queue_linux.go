package tcpconn

import (
	"context"
	"fmt"
	"math"
	"net/netip"
	"slices"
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
		return nil, fmt.Errorf("listing TCP sockets (the kernel needs the module tcp_diag): %w", err)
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

// FinishesConnections watches a listener for the given time, and reports whether its server has answered and closed a
// connection meanwhile. It's false if the kernel doesn't tell.
func (q Queues) FinishesConnections(ctx context.Context, l Listener, within time.Duration) bool {
	closings, err := nldump.QueueClosings()
	if err != nil {
		return false
	}
	select {
	case <-time.After(within):
	case <-ctx.Done():
	}
	closed, _ := closings.End()
	return slices.ContainsFunc(closed, func(s nldump.Socket) bool {
		owner, found := q.ListenerOf(s.Local)
		return found && owner == l && s.Received && s.SinceSent < within
	})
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

	// Accepted is the number of connections that the server has accepted and not yet closed, except on loopback.
	Accepted int
	// Idle is how long ago the server last sent data on one of them, or was done reading what it had received.
	Idle time.Duration
	// Unread is the longest time for which data has been waiting for the server to read it.
	Unread time.Duration
}

// ReadLoads returns the Load of each listener that has connections. It keeps no accepted socket in memory, because a
// proxy may have millions.
func (q Queues) ReadLoads(ctx context.Context) (map[Listener]*Load, error) {
	all := make(map[Listener]*Load)
	_, err := nldump.TCPActivity(ctx, nldump.Answerable, func(s nldump.Socket) (none struct{}, keep bool) {
		if l, found := q.ListenerOf(s.Local); found {
			if all[l] == nil {
				all[l] = &Load{Queued: make(map[Connection]bool), Waiting: make(map[netip.Addr]bool), Idle: math.MaxInt64}
			}
			all[l].add(s)
		}
		return none, false
	})
	if err != nil {
		return nil, fmt.Errorf("listing TCP sockets (the kernel needs the module tcp_diag): %w", err)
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
		return
	}
	if s.Local.Addr().IsLoopback() { // a tracker's own connection says nothing about how clients are doing
		return
	}
	l.Accepted++
	l.Idle = min(l.Idle, s.SinceSent)
	onlyFIN := s.State == unix.BPF_TCP_CLOSE_WAIT && s.Queue == 1 // a busy server needn't read that
	if s.Queue == 0 || onlyFIN {
		l.Idle = min(l.Idle, s.SinceReceived)
	} else {
		l.Unread = max(l.Unread, s.SinceReceived)
	}
}
