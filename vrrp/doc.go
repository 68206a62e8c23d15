// Package vrrp implements the Virtual Router Redundancy Protocol: version 3 over IPv4 and
// IPv6 (RFC 9568, which obsoletes RFC 5798), and version 2 over IPv4 (RFC 3768).
//
// [Speaker] runs the virtual routers of a node: it sends and receives adverts, and reports
// each change of state to a callback. It does not configure addresses or send gratuitous
// ARP; that is up to the callback. Package vrrpsock provides the sockets.
//
// Simulations can use the state machines directly: [Machine] for a single virtual router, and [SyncGroup] for a
// group. These use no clock and no socket: callers pass the time and carry out the returned actions.
//
// Quotations of the RFCs in this package are abridged. docs/development/deviations.md lists the
// intentional deviations.
package vrrp
