// Package tcpconn lists the TCP connections that this host has at some addresses, and resets them.
package tcpconn

import (
	"errors"
	"net/netip"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Connection is an open TCP connection, as its packets appear on the network.
type Connection struct {
	Local, Remote netip.AddrPort
	// Unanswered is true if a program on this host is opening the connection, and is still waiting for the answer to its
	// SYN.
	Unanswered bool
}

// Socket is a connection that ends in the network namespace of this process.
type Socket struct {
	Connection
	// Closed is true if the program has closed the socket, or has exited, and only the kernel is still finishing it.
	Closed bool
	// Request is the message by which the kernel finds exactly this socket.
	Request []byte
}

// ErrCannotReset means that the kernel cannot close the sockets of other programs.
var ErrCannotReset = errors.New("this kernel cannot close the sockets of other programs" +
	phrase.Remedy("a kernel with CONFIG_INET_DIAG_DESTROY"))

// EndWatch ends WatchShort, and must be called once.
type EndWatch func() Short

// Short describes the connections from other hosts that have ended during WatchShort.
type Short struct {
	// Used lists the endpoints that have had enough connections.
	Used []netip.AddrPort
	// Requests counts each endpoint's connections on which the client sent data, which a port scan doesn't do.
	Requests map[netip.AddrPort]int
	// Busy is true if this host has closed too many sockets to see all of them.
	Busy bool
}
