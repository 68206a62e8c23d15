// Package arp announces addresses that this host has taken over, so that neighbours and
// switches send to it at once, and finds out which station has an address. It works for IPv4
// (ARP) and IPv6 (neighbour discovery).
//
// An [Announcer] announces a set of addresses, each by its [Schedule]. A round sends both
// forms of gratuitous ARP, because some neighbours accept only one of them:
//
//   - the request form, an ARP announcement (RFC 5227, section 2.3): sender and target
//     address are the announced one, the target hardware address is zero;
//   - the reply form (RFC 5944, section 4.6), where the target hardware address is the
//     sender's.
//
// An IPv6 address is announced by an unsolicited neighbour advertisement (RFC 4861, section
// 7.2.6) with the router and override flags of RFC 9568, section 6.4.1.
//
// [Probe] and [Ask] return all stations that have a given address. [Reach] and [ReachAll] return only the first station
// that answers. All four need Linux and CAP_NET_RAW.
package arp
