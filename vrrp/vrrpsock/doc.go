// Package vrrpsock sends and receives VRRP packets on Linux interfaces. Its [Network] implements [vrrp.Network], and
// is all that most programs need:
//
//	speaker := vrrp.NewSpeaker(vrrpsock.Network{}, onTransition, nil)
//
// Opening a socket requires CAP_NET_RAW.
//
// # Sockets
//
// [Network.Open] and [Network.Open6] return a [vrrp.Port] with one raw IP socket, which all virtual routers on that
// interface and IP family share. The port sends and receives many adverts per system call, and a BPF filter keeps
// adverts for other VRIDs from waking the process. Checking the adverts is left to package vrrp.
//
// A port opens up to two packet sockets when it first needs them:
//
//   - One captures adverts before the host's firewall can drop them, which the code calls listening early; see
//     [vrrp.EarlyPort] and [vrrp.PausablePort].
//   - The other sends adverts without going through the IP layer, either from a virtual MAC address or past the
//     firewall; see [vrrp.Outgoing].
//
// # Timer
//
// [Network.Timer] returns a kernel timer, which is more punctual than the Go runtime's. It also notices when the host
// has been suspended, so a master can tell that another node has probably taken over.
package vrrpsock
