package firewall

import (
	"net/netip"

	"github.com/haldir-lb/haldir/internal/linux/nftrace"
)

// Tables are the tables that can drop packets.
type Tables struct {
	NFT []string // the nftables tables, including those of iptables-nft
	// Legacy lists the tables of the old iptables, as in "ip filter". The kernel does not report their decisions.
	Legacy []string
	// Unread is true if the tables could not be listed.
	Unread bool
}

// PacketTrace is the path that a packet took through the firewall.
type PacketTrace struct {
	nftrace.Trace
	// Blocker is the chain that dropped the packet. BySource and ByDestination are true if rules in the chains that the
	// packet passed depend on its source or destination address, respectively. Rules for other ports do not count.
	Blocker                 Blocker
	BySource, ByDestination bool
	// ByInterface is the same for rules that tell interfaces apart, other than loopback.
	ByInterface bool
}

// Redirect is a NAT rule that may send the packets for the port From to another port.
type Redirect struct {
	From uint16
	// Address and Port are the new destination. Each is zero if the rule doesn't name it, or looks it up in a map.
	Address  netip.Addr
	Port     uint16
	BySource bool // the rule depends on the source address
}

// Basis says what a conclusion from test packets rests on, and so what it may overrule.
type Basis uint8

// The possible values of Basis.
const (
	NoBasis       Basis = iota // the test can't overrule anything
	StandIn                    // it's a guess, because another interface stood in for the one that clients use
	RealInterface              // the packets used the same interface as clients do
)
