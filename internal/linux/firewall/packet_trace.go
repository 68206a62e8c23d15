package firewall

import "github.com/haldir-lb/haldir/internal/linux/nftrace"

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
