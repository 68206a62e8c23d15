package snat

import (
	"context"
	"net"
	"net/netip"
	"time"
)

const (
	// connections is how many connections Answers opens, so that they get different real servers.
	connections = 8
	// connectTimeout leaves time for one retransmitted SYN, which the kernel sends after a second.
	connectTimeout = 1500 * time.Millisecond
)

// Answers reports whether this host can connect to a TCP service that forwards by NAT. On a real server of that
// service, this shows that the director replaces the source: otherwise this server, or its neighbor, would reply
// directly.
func Answers(ctx context.Context, service netip.AddrPort) bool {
	dialer := net.Dialer{Timeout: connectTimeout}
	for range connections {
		conn, err := dialer.DialContext(ctx, "tcp", service.String())
		if err != nil {
			return false
		}
		local := conn.LocalAddr().(*net.TCPAddr).AddrPort()
		source := local.Addr().Unmap()
		_ = conn.Close()
		if source == service.Addr() {
			return false // this host holds the VIP, so the connection did not leave it
		}
	}
	return true
}
