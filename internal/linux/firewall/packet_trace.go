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

// Redirect is the new destination that a NAT rule gives to packets.
type Redirect struct {
	Address netip.Addr // invalid if the rule doesn't name one
	Port    uint16
}

// Basis says what a conclusion from test packets rests on, and so what it may overrule.
type Basis uint8

// The possible values of Basis.
const (
	NoBasis       Basis = iota // the test can't overrule anything
	StandIn                    // it's a guess, because another interface stood in for the one that clients use
	RealInterface              // the packets used the same interface as clients do
)
