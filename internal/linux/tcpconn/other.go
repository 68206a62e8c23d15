//go:build !linux

package tcpconn

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
)

var errLinux = fmt.Errorf("listing connections requires Linux: %w", errors.ErrUnsupported)

// List requires Linux.
func List([]netip.Addr) ([]Connection, error) { return nil, errLinux }

// Stranded requires Linux.
func Stranded([]netip.Addr) ([]Socket, error) { return nil, errLinux }

// Reset requires Linux.
func Reset([]Socket) error { return errLinux }

// LacksRoute requires Linux.
func LacksRoute(Connection) bool { return false }

// InUse requires Linux.
func InUse(context.Context, []netip.AddrPort) ([]netip.AddrPort, error) { return nil, errLinux }

// WatchShort requires Linux.
func WatchShort(map[netip.AddrPort]int) (EndWatch, error) { return nil, errLinux }
