package traffic

import (
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/ledger"
)

// The client reports its requests in the types of package ledger. A Tick counts the requests of one short period.
type (
	Report  = ledger.Report
	Server  = ledger.Server
	Tick    = ledger.Tick
	Episode = ledger.Episode
)

// ClientConfig configures a client.
type ClientConfig struct {
	Streams []StreamConfig
	// Timeout is how long an answer may take.
	Timeout time.Duration
}

// StreamConfig configures requests at an even pace. A client has at most one stream for each protocol and family.
type StreamConfig struct {
	Protocol string // udp or tcp
	Target   netip.AddrPort
	Rate     int          // per second
	Sources  []netip.Addr // used in turn
}

// Name returns the name of the stream in the reports.
func (s StreamConfig) Name() string { return StreamName(s.Protocol, s.Target.Addr()) }

// StreamName returns the name of the stream to a target: "udp", "tcp", "udp6" or "tcp6".
func StreamName(protocol string, target netip.Addr) string {
	if target.Is6() {
		return protocol + "6"
	}
	return protocol
}

// ServerConfig configures a responder, which answers on all addresses of its host.
type ServerConfig struct {
	Name string
	// Namespace is the path of the host's network namespace.
	Namespace string
	// Ports are the UDP and TCP ports on which the responder answers with its name.
	Ports []uint16
	// IPv6 makes the responder answer over both IPv4 and IPv6.
	IPv6 bool
	// Streams are TCP ports on which the responder sends data until the client closes the connection. They may
	// also be in Ports, for UDP.
	Streams []uint16
}
