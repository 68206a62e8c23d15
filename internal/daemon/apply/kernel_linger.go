package apply

import (
	"context"
	"net/netip"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
)

// LingerHost is the part of Host that deals with open TCP connections when a VIP moves. It lets them finish on the old
// master, or resets them.
type LingerHost interface {
	// SetRelays replaces the nftables rules with which a new master passes packets on to the old one, and reports
	// whether anything changed.
	SetRelays(context.Context, []relay.Relay) (changed bool, err error)
	// SetHidden replaces the nftables rules that keep an old master from answering ARP for VIPs that it still accepts
	// packets for, and reports whether anything changed. It also adds, renews and ends their leases.
	SetHidden(context.Context, []relay.Hidden) (changed bool, err error)
	// TryLinger returns an error if the kernel lacks something that a linger needs. It may load kernel modules, but
	// changes nothing else.
	TryLinger() error
	// OpenConnections returns the open TCP connections whose local address is one of the given ones.
	OpenConnections([]netip.Addr) ([]tcpconn.Connection, error)
	// Flows returns the open TCP sockets whose local address is one of the given ones, with their activity.
	Flows(context.Context, []netip.Addr) ([]tcpconn.Flow, error)
	// Suspended reports whether the server of some flows is suspended; see tcpconn.Suspended.
	Suspended(ctx context.Context, flows []tcpconn.Flow, programs []string) bool
	// Listeners returns the addresses and ports on which this host accepts TCP connections.
	Listeners() ([]netip.AddrPort, error)
	// Refused returns the lingering VIP and port of each connection from its own programs that this host has just refused.
	Refused() ([]netip.AddrPort, error)
	// LacksRoute reports whether the host has no route to a connection's remote address.
	LacksRoute(tcpconn.Connection) bool
	// ReceivedSegments returns how many TCP segments this host has accepted for a VIP on which it lingers.
	ReceivedSegments(relay.Hidden) (uint64, error)
	// Relayed returns how many TCP segments this host has relayed to a VIP's old master, and how many connections have
	// stalled.
	Relayed(relay.Relay) (relay.Tally, error)
	// StrandedSockets returns the TCP sockets whose local address is one of the given ones and is no longer on this
	// host.
	StrandedSockets([]netip.Addr) ([]tcpconn.Socket, error)
	// ResetSockets closes the sockets and sends a TCP reset to their remote ends.
	ResetSockets([]tcpconn.Socket) error
}

func (*Kernel) SetRelays(ctx context.Context, relays []relay.Relay) (bool, error) {
	return relay.Set(ctx, relays)
}

func (*Kernel) SetHidden(ctx context.Context, hidden []relay.Hidden) (bool, error) {
	var leased []netip.Addr
	for _, h := range hidden {
		if h.Lease != 0 {
			leased = append(leased, h.Address)
		}
	}
	// A VIP has to be hidden for as long as it's local, or the host would answer ARP requests for it.
	if err := netif.EndLeases(ctx, leased); err != nil {
		return false, err
	}
	changed, err := relay.Hide(ctx, hidden)
	for _, a := range leased {
		if err == nil {
			err = netif.LeaseLocal(a)
		}
	}
	return changed, err
}

func (*Kernel) TryLinger() error { return relay.Try() }

func (*Kernel) OpenConnections(at []netip.Addr) ([]tcpconn.Connection, error) {
	return tcpconn.List(at)
}

func (*Kernel) Listeners() ([]netip.AddrPort, error) { return tcpconn.Listeners() }

func (*Kernel) Refused() ([]netip.AddrPort, error) { return relay.Refused() }

func (*Kernel) LacksRoute(c tcpconn.Connection) bool { return tcpconn.LacksRoute(c) }

func (*Kernel) ReceivedSegments(h relay.Hidden) (uint64, error) { return relay.Received(h) }

func (*Kernel) Relayed(r relay.Relay) (relay.Tally, error) { return relay.Relayed(r) }

func (*Kernel) Flows(ctx context.Context, at []netip.Addr) ([]tcpconn.Flow, error) {
	return tcpconn.Flows(ctx, at)
}

func (*Kernel) Suspended(ctx context.Context, flows []tcpconn.Flow, programs []string) bool {
	return tcpconn.Suspended(ctx, flows, programs)
}

func (*Kernel) StrandedSockets(at []netip.Addr) ([]tcpconn.Socket, error) {
	return tcpconn.Stranded(at)
}

func (*Kernel) ResetSockets(sockets []tcpconn.Socket) error { return tcpconn.Reset(sockets) }
