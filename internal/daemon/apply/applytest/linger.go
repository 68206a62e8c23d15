package applytest

import (
	"context"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Lingering holds a Host's linger rules and TCP sockets. Host.Mu guards it.
type Lingering struct {
	Relays   []relay.Relay
	Hidden   []relay.Hidden
	Sockets  []tcpconn.Socket
	NoLinger error // the error of TryLinger, and of SetRelays and SetHidden if they are given any rules
}

func (h *Host) SetRelays(_ context.Context, relays []relay.Relay) (bool, error) {
	return h.setList(&h.Relays, relays, "relays")
}

func (h *Host) SetHidden(_ context.Context, hidden []relay.Hidden) (bool, error) {
	return h.setList(&h.Hidden, hidden, "hidden addresses")
}

// setList implements SetRelays and SetHidden by storing want in list. It only reports a change if the length differs.
func (h *Host) setList[T any](list *[]T, want []T, what string) (changed bool, err error) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	if len(want) > 0 && h.NoLinger != nil {
		return false, h.NoLinger
	}
	changed = len(*list) != len(want)
	if changed {
		h.recordLocked("%d %s", len(want), what)
	}
	*list = want
	return changed, nil
}

func (h *Host) TryLinger() error {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	return h.NoLinger
}

func (h *Host) OpenConnections(at []netip.Addr) ([]tcpconn.Connection, error) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	open := slicesx.Filter(h.Sockets, func(s tcpconn.Socket) bool {
		return slices.Contains(at, s.Local.Addr())
	})
	return slicesx.Map(open, func(s tcpconn.Socket) tcpconn.Connection { return s.Connection }), nil
}

// The clients of a Host are reachable, and idle.

func (*Host) Listeners() ([]netip.AddrPort, error) { return nil, nil }

func (*Host) Refused() ([]netip.AddrPort, error) { return nil, nil }

func (*Host) LacksRoute(tcpconn.Connection) bool { return false }

func (*Host) ReceivedSegments(relay.Hidden) (uint64, error) { return 0, nil }

func (*Host) Relayed(relay.Relay) (relay.Tally, error) { return relay.Tally{}, nil }

func (*Host) Flows(context.Context, []netip.Addr) ([]tcpconn.Flow, error) { return nil, nil }

func (*Host) Suspended(context.Context, []tcpconn.Flow, []string) bool { return false }

func (h *Host) StrandedSockets(at []netip.Addr) ([]tcpconn.Socket, error) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	stranded := func(s tcpconn.Socket) bool {
		address := s.Local.Addr()
		return slices.Contains(at, address) && !h.hasAddressLocked(address)
	}
	return slicesx.Filter(h.Sockets, stranded), nil
}

func (h *Host) hasAddressLocked(address netip.Addr) bool {
	return slices.ContainsFunc(h.Present, func(p netif.PresentAddress) bool { return p.Prefix.Addr() == address })
}

func (h *Host) ResetSockets(sockets []tcpconn.Socket) error {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	h.recordLocked("reset %d sockets", len(sockets))
	reset := make(map[tcpconn.Connection]bool)
	for _, s := range sockets {
		reset[s.Connection] = true
	}
	h.Sockets = slicesx.Filter(h.Sockets, func(s tcpconn.Socket) bool { return !reset[s.Connection] })
	return nil
}
