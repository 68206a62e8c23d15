package tcpconn

import (
	"context"
	"fmt"
	"maps"
	"net/netip"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// InUse returns those of some endpoints of this host to which another host is connected. It keeps no socket in memory,
// because a proxy may have millions.
func InUse(ctx context.Context, endpoints []netip.AddrPort) ([]netip.AddrPort, error) {
	needed := make(map[netip.AddrPort]int)
	for _, at := range endpoints {
		needed[at] = 1
	}
	t := newTally(needed)
	_, err := nldump.TCPSockets(ctx, nldump.Established, func(s nldump.Socket) (none struct{}, keep bool) {
		t.add(s)
		return none, false
	})
	if err != nil {
		return nil, fmt.Errorf("listing TCP sockets (the kernel needs the module tcp_diag): %w", err)
	}
	return t.used, nil
}

// WatchShort begins to watch some endpoints for the short connections that InUse misses. The map has the number of
// connections that make each endpoint used.
func WatchShort(needed map[netip.AddrPort]int) (EndWatch, error) {
	queue, err := nldump.QueueClosings()
	if err != nil {
		return nil, fmt.Errorf("watching TCP sockets: %w", err)
	}
	return func() Short {
		closed, overflowed := queue.End()
		t := newTally(needed)
		requests := make(map[netip.AddrPort]int)
		for _, s := range closed {
			t.add(s)
			if s.Received && needed[s.Local] > 0 && !t.isOwn(s.Remote.Addr()) {
				requests[s.Local]++
			}
		}
		return Short{Used: t.used, Requests: requests, Busy: overflowed}
	}, nil
}

// tally finds the endpoints that have enough connections from other hosts.
type tally struct {
	needed map[netip.AddrPort]int // how many more each needs
	own    map[netip.Addr]bool    // whether each client is this host
	used   []netip.AddrPort
}

func newTally(needed map[netip.AddrPort]int) *tally {
	return &tally{needed: maps.Clone(needed), own: make(map[netip.Addr]bool)}
}

func (t *tally) add(s nldump.Socket) {
	if t.needed[s.Local] == 0 || t.isOwn(s.Remote.Addr()) {
		return
	}
	t.needed[s.Local]--
	if t.needed[s.Local] == 0 {
		t.used = append(t.used, s.Local)
	}
}

// isOwn reports whether a client is this host.
func (t *tally) isOwn(client netip.Addr) bool {
	if _, known := t.own[client]; !known {
		t.own[client] = HasLocalRoute(client)
	}
	return t.own[client]
}
