package tcpconn

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// Backlog is one reading of the accept queues on a port.
type Backlog struct {
	// Length is the number of connections that are waiting to be accepted.
	Length int

	listed map[Connection]bool // nil if only Length was read
	// A connection that its client has reset stays in the queue, but the kernel no longer lists it. Clients keep arriving
	// during a reading, so we only know bounds for the number of those.
	fewestReset, mostReset int
}

// ReadBacklog reads only the length of a port's accept queues, which is quick however many connections there are.
func ReadBacklog(ctx context.Context, port uint16) (b Backlog, err error) {
	_, err = nldump.TCPSocketsAt(ctx, port, nldump.Listening, func(s nldump.Socket) (none struct{}, keep bool) {
		b.Length += int(s.Queue)
		return none, false
	})
	return b, describeListing(err)
}

// Next takes another reading, and reports whether the server has accepted a connection since b. If the length doesn't
// show that, it lists the waiting connections, so that the following call can tell even though new clients arrive.
func (b Backlog) Next(ctx context.Context, port uint16) (next Backlog, accepted bool, err error) {
	before, err := ReadBacklog(ctx, port)
	if err != nil || before.Length < b.Length {
		return before, err == nil, err
	}
	listed := make(map[Connection]bool, before.Length)
	_, err = nldump.TCPSocketsAt(ctx, port, nldump.Answerable, func(s nldump.Socket) (none struct{}, keep bool) {
		if s.Inode == 0 {
			listed[Connection{Local: s.Local, Remote: s.Remote}] = true
		}
		return none, false
	})
	if err != nil {
		return b, false, describeListing(err)
	}
	next, err = ReadBacklog(ctx, port)
	next.listed = listed
	next.fewestReset, next.mostReset = before.Length-len(listed), next.Length-len(listed)

	left := 0
	for c := range b.listed {
		if !listed[c] {
			left++
		}
	}
	newlyReset := max(0, next.fewestReset-b.mostReset)
	return next, err == nil && (left > newlyReset || next.Length < before.Length), err
}

// EndsHere reports whether a connection from client has reached a socket on a port of this network namespace. It's
// false if NAT has passed the connection on to a container.
func EndsHere(ctx context.Context, client netip.AddrPort, port uint16) (bool, error) {
	fromClient := func(s nldump.Socket) (bool, bool) { return true, s.Remote == client }
	found, err := nldump.TCPSocketsAt(ctx, port, nldump.Connected, fromClient)
	return slices.Contains(found, true), describeListing(err)
}

// describeListing adds context to an error from listing sockets. It returns nil for nil.
func describeListing(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("listing TCP sockets (the kernel needs the module tcp_diag): %w", err)
}
