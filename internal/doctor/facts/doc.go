// Package facts gathers what package doctor needs to know about this host and its network. Keeping the I/O here lets
// the doctor's checks be pure functions. The CLI and the daemon call this package and pass the results on.
//
// [Read] returns a [Host], a snapshot of the interfaces, addresses, routes, kernel parameters, listening sockets, IPVS
// table, firewall tables and other software that manages the network. [ReadClientPorts] is a cheaper version for the
// daemon's regular inspections.
//
// [LookAround] returns a [Segment], which is named after the network segments that this host is attached to. It takes a
// while, because it probes for the hosts that answer for each VIP and listens for VRRP adverts. It also sends test
// packets through this host's firewall and has the kernel trace them. [LookAtFirewall] runs only that test.
//
// The package draws no conclusions and makes no persistent changes, although the firewall test adds temporary nftables
// tables and an interface (see package nftrace). If a value can't be read, it's reported as [Unknown] along with the
// reason, and never guessed.
package facts
