// Package vrrptest provides an in-memory network for testing code that uses package vrrp, without sockets or
// privileges.
//
// A [LAN] is one network segment. Each [Host] on it implements [vrrp.Network], so it can run a [vrrp.Speaker]:
//
//	lan := vrrptest.NewLAN()
//	host := lan.Host("a", "eth0", netip.MustParseAddr("192.0.2.1"))
//	speaker := vrrp.NewSpeaker(host, onTransition, nil)
//
// The LAN works inside a [testing/synctest] bubble, so tests don't have to wait for VRRP's timers in real time. As
// with a network card, sending never blocks, and datagrams are dropped when the receiver's queue is full.
//
// # Injecting faults
//
// Methods on the LAN affect traffic between hosts: [LAN.SetDelay], [LAN.SetLoss], [LAN.SetCopies] and [LAN.Partition]
// delay, drop, duplicate and separate it. [LAN.Tap] shows you each sent datagram as a [Frame], and [LAN.Inject]
// delivers one that you've crafted.
//
// Methods on a Host break only that host. For example, [Host.SetCable] unplugs it, [Host.SetExists] removes its
// interface, [Host.FailSends] makes sending fail, and [Host.Sleep] simulates a suspension.
//
// # Testing your own Network
//
// [Contract] is a test suite for implementations of [vrrp.Network]. It runs against both the LAN and the real sockets
// in package vrrpsock, which keeps the simulation faithful. You supply two hosts, each described by an [Endpoint].
package vrrptest
