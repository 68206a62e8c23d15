// Package vrrp implements the Virtual Router Redundancy Protocol: version 3 over IPv4 and IPv6 (RFC 9568, which
// obsoletes RFC 5798), and version 2 over IPv4 (RFC 3768).
//
// VRRP lets several nodes share virtual IP addresses (VIPs). The nodes that use the same ID (VRID) on a network form
// a virtual router and elect a master by priority. The master holds the VIPs and sends an advertisement, or advert,
// at a fixed interval. The other nodes are backups, and one of them takes over if the adverts stop. In this package,
// "router" usually means this node's part in one virtual router.
//
// The package only runs the election. It doesn't add VIPs to interfaces or send gratuitous ARP, so your program has
// to do that when a router changes state.
//
// # Running virtual routers
//
// A [Speaker] runs all of a node's virtual routers:
//
//  1. Call [NewSpeaker] with a [Network] and a callback. Package [github.com/haldir-lb/haldir/vrrp/vrrpsock] provides
//     the Network for Linux, and [github.com/haldir-lb/haldir/vrrp/vrrptest] an in-memory one for tests.
//  2. Call [Speaker.Run] in its own goroutine.
//  3. Pass a [RouterConfig] for each router to [Speaker.Set], and call it again whenever your config changes.
//  4. The callback receives a [Transition] for each state change. Keep the VIPs configured for as long as
//     [State.Holds] is true of the new state. The callback must not block.
//  5. Before you stop Run, call [Speaker.Shutdown] so that another node takes over without waiting for a timeout.
//
// While it runs, [Speaker.Status] returns a [RouterStatus] for each router, [Speaker.Handover] moves the master role
// to another node, and [Speaker.Standing] changes a router's priority or takes it out of the election.
//
// # States
//
// A router is in [Init] while it's out of the election, and otherwise a [Backup] or the [Master]. This package adds a
// fourth state, [Leaving], in which a master that has resigned keeps the VIPs until it hears its successor, so that a
// planned handover loses no packets. Every transition comes with a [Reason].
//
// # Beyond the RFCs
//
//   - Routers with the same RouterConfig.Group change state together; see [SyncGroup].
//   - RouterConfig.Peers switches a router to unicast, for networks without multicast.
//   - [HMAC] signs adverts in keepalived's format and protects against replays.
//   - [Resume] lets a new process keep its predecessor's role after a crash or an upgrade.
//   - A master that has stalled, meaning that it sent nothing for longer than [RouterConfig.Patience], assumes that it
//     has been replaced and becomes a backup, unless it's the address owner.
//   - With an [EarlyPort], a backup still hears adverts that the host's firewall drops, so it doesn't become a second
//     master. The code calls this listening early.
//
// The repository's docs/development/deviations.md lists the intentional deviations from the RFCs.
//
// # Simulations and packets
//
// The protocol logic is available without a Speaker. A [Machine] is the state machine of one router, and a
// [SyncGroup] coordinates several. Neither uses a clock or a socket: you pass in an [Event] and the time, and carry
// out each [Action] that comes back. [Packet] encodes and decodes adverts.
//
// # Inside a Speaker
//
// One goroutine, the loop, owns every router's Machine and never blocks on a socket or the log, because a late advert
// can cause a takeover. Speaker methods queue functions for it. Each iteration, called a turn, handles one wake-up
// and the timers that are due, sends the resulting adverts in batches, and only then reports the transitions.
//
// Routers with the same interface and IP family share a link, which has one [Port]. Anything slow, such as opening the
// port or finding the source address for adverts, is left to the link's keeper (portKeeper) in another goroutine.
//
// Comments in this package quote the RFCs in abridged form, and use their names for timers, such as Skew_Time.
package vrrp
