package vrrpsock

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/vrrp"
)

// frames sends multicast adverts on a packet socket, bypassing the kernel's IP layer. That's needed to get past the
// firewall, and for an interface with a virtual MAC address, which has no IP address to send from. The IP header is
// built here, and the kernel adds the Ethernet header.
//
// The packet socket isn't opened until the first advert is sent.
type frames struct {
	family    vrrp.Family
	deposit   func(fd int) // see Network.Deposit
	namespace string       // the network namespace in which the port was opened

	mu      sync.Mutex     // close may be called while another goroutine sends
	fd      int            // guarded by mu; -1 while the socket is not open
	closed  bool           // guarded by mu
	indices map[string]int // guarded by mu; caches the index of each interface, by name
}

func (f *frames) init(family vrrp.Family, deposit func(fd int)) {
	*f = frames{family: family, deposit: deposit, namespace: threadNamespace(), fd: -1, indices: map[string]int{}}
}

// threadNamespace identifies the network namespace of this thread. It returns "" without /proc.
func threadNamespace() string {
	name, _ := os.Readlink("/proc/thread-self/ns/net")
	return name
}

// open opens the socket if necessary, and reports whether it is open. It fails outside the port's namespace, where an
// interface with the same name belongs to another network.
func (f *frames) open() bool {
	if f.fd < 0 && !f.closed && threadNamespace() == f.namespace {
		// Protocol 0: it receives nothing.
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		if err == nil {
			f.fd = fd
			f.deposit(fd)
		}
	}
	return f.fd >= 0
}

func (f *frames) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.fd >= 0 {
		_ = unix.Close(f.fd)
	}
	f.fd = -1
	f.closed = true
}

// send sends each message through the interface named in its Via field. It stops at the first failure, and returns the
// number of messages sent.
func (f *frames) send(source netip.Addr, messages []vrrp.Outgoing) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.open() {
		return 0
	}
	for i, m := range messages {
		err := f.sendOne(source, m)
		if errors.Is(err, unix.ENXIO) || errors.Is(err, unix.ENODEV) {
			// The interface was replaced by a new one.
			delete(f.indices, m.Via)
			err = f.sendOne(source, m)
		}
		if err != nil {
			return i
		}
	}
	return len(messages)
}

// sendOne wraps a message in an IP header and sends it to the multicast group through the interface m.Via. The caller
// must hold f.mu.
func (f *frames) sendOne(source netip.Addr, m vrrp.Outgoing) error {
	index, known := f.indices[m.Via]
	if !known {
		request, err := unix.NewIfreq(m.Via)
		if err != nil {
			return err
		}
		if err := unix.IoctlIfreq(f.fd, unix.SIOCGIFINDEX, request); err != nil {
			return err
		}
		index = int(request.Uint32())
		f.indices[m.Via] = index
	}

	p := rawip.Packet{
		Source:      source,
		Destination: f.family.Group(),
		Protocol:    vrrp.Protocol,
		TTL:         ttl,
		Class:       tos,
		Payload:     m.Message,
	}
	to := linkGroup(f.family, index)
	return unix.Sendto(f.fd, p.Encode(), unix.MSG_DONTWAIT, to)
}

// linkGroup returns the Ethernet address of the family's multicast group (RFC 1112, section 6.4,
// and RFC 2464, section 7) on an interface.
func linkGroup(family vrrp.Family, index int) *unix.SockaddrLinklayer {
	group := [8]byte{0x01, 0x00, 0x5e, 0x00, 0x00, 0x12}
	if family == vrrp.IPv6 {
		group = [8]byte{0x33, 0x33, 0x00, 0x00, 0x00, 0x12}
	}
	return &unix.SockaddrLinklayer{
		Protocol: networkOrder(etherType(family)),
		Ifindex:  index,
		Halen:    6,
		Addr:     group,
	}
}

func etherType(family vrrp.Family) uint16 {
	if family == vrrp.IPv6 {
		return unix.ETH_P_IPV6
	}
	return unix.ETH_P_IP
}

// networkOrder converts n to network byte order, like htons(3).
func networkOrder(n uint16) uint16 {
	octets := binary.BigEndian.AppendUint16(nil, n)
	return binary.NativeEndian.Uint16(octets)
}
