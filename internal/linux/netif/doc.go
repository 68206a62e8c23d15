// Package netif changes and reads the network configuration of this host: addresses, routes
// and rules, virtual interfaces, sysctls, tunnel devices and packet rules.
//
// Our addresses have a tag in the kernel: an address protocol (IFA_PROTO) or, before Linux 5.18, a metric. So haldir
// needs no record to recognize them after a crash. An address of another program is used, but never changed or removed.
//
// Sysctls have no tag. Their previous values are saved in a record on disk before the first
// change, and restored from it.
//
// Watch reports changes of interfaces and addresses. The kernel binds a socket, a group membership or an IPVS
// synchronization daemon to the current state of an interface. The owner of such an object must create it again after
// an event for which Event.Renews is true. If the object depends on an address, the same applies after AddressNew and
// AddressGone. For an example, see changedLink in package director.
package netif
