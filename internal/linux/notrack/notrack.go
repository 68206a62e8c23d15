// Package notrack keeps a firewall from dropping the packets of balanced connections as invalid. Connection tracking
// does not see both directions of these connections, so it rejects their ends, or all packets after the first. It
// also rejects the ICMP errors about their replies.
//
// The rules follow connection tracking, and turn only the packets that it has found invalid into untracked ones. So the
// firewall still sees each first packet as new, and its limits and its NAT work as before.
package notrack

import "net/netip"

// TableName is the name of our table in the family inet.
const TableName = "haldir-notrack"

// TestPriority marks a test packet that our rules leave alone, so that it shows what the firewall does without them.
const TestPriority uint32 = 0x68616c64

// Rule exempts the invalid TCP packets to an inclusive range of addresses of one family, and of ports.
type Rule struct {
	From, To         netip.Addr
	FromPort, ToPort uint16
	// TooBig selects the ICMP error "packet too big" in place of TCP. Such a rule has no ports.
	TooBig bool
}
