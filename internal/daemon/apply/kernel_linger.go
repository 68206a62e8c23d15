package apply

import (
	"context"
	"net/netip"

	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
)

// LingerHost is the part of a Host that lets TCP connections finish on the old master, or ends them.
type LingerHost interface {
	// SetRelays replaces our relays, and reports whether that changed anything.
	SetRelays(context.Context, []relay.Relay) (changed bool, err error)
	// SetHidden replaces our hidden addresses, and reports whether that changed anything.
	SetHidden(context.Context, []relay.Hidden) (changed bool, err error)
	// TryLinger returns an error if the kernel lacks something that a linger needs. It only loads modules.
	TryLinger() error
	// OpenConnections reads the TCP connections at some addresses.
	OpenConnections([]netip.Addr) ([]tcpconn.Connection, error)
	// LacksRoute reports whether the host has no route to the peer of a connection.
	LacksRoute(tcpconn.Connection) bool
	// ReceivedSegments reads how many segments have arrived for a hidden address.
	ReceivedSegments(relay.Hidden) (uint64, error)
	// RelayedSegments reads how many segments a relay has passed on.
	RelayedSegments(relay.Relay) (uint64, error)
	// StrandedSockets reads the TCP sockets at those of the addresses that the host does not have.
	StrandedSockets([]netip.Addr) ([]tcpconn.Socket, error)
	// ResetSockets closes sockets, and sends their peers a reset.
	ResetSockets([]tcpconn.Socket) error
}

func (*Kernel) SetRelays(ctx context.Context, relays []relay.Relay) (bool, error) {
	return relay.Set(ctx, relays)
}

func (*Kernel) SetHidden(ctx context.Context, hidden []relay.Hidden) (bool, error) {
	return relay.Hide(ctx, hidden)
}

func (*Kernel) TryLinger() error { return relay.Try() }

func (*Kernel) OpenConnections(at []netip.Addr) ([]tcpconn.Connection, error) {
	return tcpconn.List(at)
}

func (*Kernel) LacksRoute(c tcpconn.Connection) bool { return tcpconn.LacksRoute(c) }

func (*Kernel) ReceivedSegments(h relay.Hidden) (uint64, error) { return relay.Received(h) }

func (*Kernel) RelayedSegments(r relay.Relay) (uint64, error) { return relay.Relayed(r) }

func (*Kernel) StrandedSockets(at []netip.Addr) ([]tcpconn.Socket, error) {
	return tcpconn.Stranded(at)
}

func (*Kernel) ResetSockets(sockets []tcpconn.Socket) error { return tcpconn.Reset(sockets) }
