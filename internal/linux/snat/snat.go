// Package snat makes nftables replace the source of the connections that IPVS forwards by NAT, so that the replies
// return to the director whatever the routes of the real servers are. It replaces one table of each family in one
// transaction, and changes no other table. The rules see these connections only while net.ipv4.vs.conntrack is 1.
package snat

import "net/netip"

// TableName is the name of our tables in the families ip and ip6.
const TableName = "haldir-snat"

// Rule replaces the source of the connections to a range of VIPs and ports.
type Rule struct {
	Protocol uint8      // IP protocol number
	From, To netip.Addr // inclusive, of the family of Source
	Ports    Ports
	Source   netip.Addr
	// ServerPorts lists the ports from which the real servers reply.
	ServerPorts []Ports
}

// Ports is an inclusive range of ports.
type Ports struct{ From, To uint16 }

// Modules returns the kernel modules that the rules need.
func Modules() []string {
	return []string{"nf_tables", "nf_conntrack", "nft_ct", "nft_nat", "nft_chain_nat"}
}
