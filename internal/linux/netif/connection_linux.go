package netif

import (
	"context"
	"fmt"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// Connections lists the open TCP connections of this network namespace. IPv4 connections of
// a dual-stack socket have IPv4 addresses.
func (RealServer) Connections(ctx context.Context) ([]Connection, error) {
	all, err := nldump.TCPSockets(ctx, nldump.Connected, func(s nldump.Socket) (Connection, bool) {
		return Connection{Local: s.Local, Remote: s.Remote}, true
	})
	if err != nil {
		return nil, fmt.Errorf("listing TCP connections: %w", explain(err))
	}
	return all, nil
}
