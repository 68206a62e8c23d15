package peermsg

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"strconv"
	"syscall"

	"github.com/haldir-lb/haldir/internal/secret"
)

// Streams opens connections between nodes with the same pair key, for data that does not fit into datagrams.
type Streams interface {
	Listen() (net.Listener, error)
	Dial(ctx context.Context, ifname string, to netip.Addr) (net.Conn, error)
}

// TCP implements Streams over TCP, on the same port number as the UDP messages.
type TCP struct{}

// Listen implements Streams.
func (TCP) Listen() (net.Listener, error) { return net.Listen("tcp", ":"+strconv.Itoa(Port)) }

// Dial implements Streams.
func (TCP) Dial(ctx context.Context, ifname string, to netip.Addr) (net.Conn, error) {
	bindToInterface := func(_, _ string, c syscall.RawConn) error { return bindTo(c, ifname) }
	dialer := net.Dialer{Control: bindToInterface}
	address := netip.AddrPortFrom(to, Port)
	return dialer.DialContext(ctx, "tcp", address.String())
}

// AlertNoKey is the TLS alert (internal_error) of a node that answers, but has no key. crypto/tls sends it if
// GetConfigForClient fails.
const AlertNoKey = 80

// TLS returns the configuration for both sides of a connection between nodes with the same pair key.
func TLS(keys []secret.Key) (*tls.Config, error) {
	return secret.TLS("requests between directors", keys...)
}
