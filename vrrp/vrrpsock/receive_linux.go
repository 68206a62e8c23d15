package vrrpsock

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/vrrp"
)

// mmsghdr is struct mmsghdr of recvmmsg(2) and sendmmsg(2).
type mmsghdr struct {
	hdr unix.Msghdr
	len uint32
}

// receiver reads batches of packets with recvmmsg(2), reusing its buffers between calls. The batch reader in x/net
// would allocate two objects per packet, only to return an address that's already in the IP header.
type receiver struct {
	early    bool // the socket is an earlySocket
	family   vrrp.Family
	headers  []mmsghdr
	vectors  []unix.Iovec
	metadata []metadata6      // only for raw IPv6 sockets
	n        int              // before recvmmsg: the room in packets; after it: the packets received
	errno    unix.Errno       // the error of the last recvmmsg
	streak   int              // the number of packets since the socket was last empty
	recvFunc func(fd uintptr) // the recvmmsg method, bound once to avoid allocating
}

// floodStreak is the number of packets in a row, without the socket running empty, that counts as a flood. It's more
// than all the virtual routers on a link would send at once. During a flood the process isn't idle, so recvmmsg
// switches to ordinary system calls, which wake the runtime's monitor thread so that other goroutines get to run.
const floodStreak = 512

func (r *receiver) init(family vrrp.Family) {
	r.family = family
	r.recvFunc = r.recvmmsg
}

// Receive implements vrrp.Port with recvmmsg(2).
func (p *port) Receive(into []vrrp.Datagram) (int, error) {
	n, err := p.receiver.receive(p.raw, into)
	empty := n == 0 && err == nil
	if early := p.early.Load(); early != nil && empty {
		n, err = early.receiver.receive(early.raw, into)
		if errors.Is(err, unix.ENETDOWN) { // the interface went down, which the Speaker's next Source call notices
			err = nil
		}
	}
	if err != nil {
		return n, fmt.Errorf("receiving on %s: %w", p.ifname, err)
	}
	return n, nil
}

// receive fills into with the VRRP packets waiting on socket and returns how many there are, skipping any other
// packets. It never blocks.
func (r *receiver) receive(socket syscall.RawConn, into []vrrp.Datagram) (int, error) {
	for {
		r.attach(into)
		if err := socket.Control(r.recvFunc); err != nil {
			return 0, net.ErrClosed
		}
		switch r.errno {
		case 0, unix.EINTR: // after EINTR, r.n is 0 and the loop tries again
		case unix.EAGAIN:
			return 0, nil
		default:
			return 0, os.NewSyscallError("recvmmsg", r.errno)
		}
		good := 0
		for i := range r.n {
			// Move VRRP packets ahead of any other packets. Swap them, so that each datagram keeps a buffer of its
			// own.
			if r.parse(i, &into[i]) {
				into[good], into[i] = into[i], into[good]
				good++
			}
		}
		if good > 0 {
			return good, nil
		}
	}
}

// parse fills in d from the i-th packet of the last recvmmsg call. It returns false if that isn't a usable VRRP packet.
func (r *receiver) parse(i int, d *vrrp.Datagram) bool {
	h := &r.headers[i]
	controlTruncated := h.hdr.Flags&unix.MSG_CTRUNC != 0
	if controlTruncated {
		return false
	}
	received := d.Buffer[:h.len]
	truncated := h.hdr.Flags&unix.MSG_TRUNC != 0
	d.Early = r.early
	if r.early {
		return !truncated && parseEarly(received, d)
	}
	if r.family == vrrp.IPv4 {
		if truncated && len(received) >= rawip.Header4 {
			// The packet is longer than the buffer, which is longer than any valid message. Cut the packet to the
			// buffer's length, so that package vrrp counts it as too long.
			const totalLengthAt = 2
			binary.BigEndian.PutUint16(received[totalLengthAt:], uint16(len(received)))
		}
		return parseHeader(received, d)
	}

	d.Payload = received
	metadata := &r.metadata[i]
	d.Source = netip.AddrFrom16(metadata.from.Addr)
	return parseControl(metadata.control[:h.hdr.Controllen], d)
}

// attach prepares the recvmmsg headers so that the kernel writes each packet to the Buffer of one datagram in into.
func (r *receiver) attach(into []vrrp.Datagram) {
	if len(r.headers) < len(into) {
		r.headers = make([]mmsghdr, len(into))
		r.vectors = make([]unix.Iovec, len(into))
		if r.family == vrrp.IPv6 && !r.early {
			r.metadata = make([]metadata6, len(into))
		}
	}
	for i := range into {
		buffer := into[i].Buffer
		vector := &r.vectors[i]
		vector.Base = &buffer[0]
		vector.SetLen(len(buffer))

		r.headers[i] = mmsghdr{}
		header := &r.headers[i].hdr
		header.Iov = vector
		header.SetIovlen(1)
		if r.metadata != nil {
			r.metadata[i].attach(header)
		}
	}
	r.n = len(into)
}

// recvmmsg makes one nonblocking recvmmsg(2) call on fd, and stores the result in r.n and r.errno.
func (r *receiver) recvmmsg(fd uintptr) {
	call := unix.RawSyscall6
	if r.streak == floodStreak { // an ordinary system call wakes the monitor thread
		call = unix.Syscall6
	}
	n, _, errno := call(unix.SYS_RECVMMSG, fd,
		uintptr(unsafe.Pointer(&r.headers[0])), uintptr(r.n), unix.MSG_DONTWAIT, 0, 0)
	if errno != 0 {
		n = 0
	}
	count := int(n)
	drained := count < r.n
	if drained {
		r.streak = 0
	} else {
		r.streak = min(r.streak+count, floodStreak)
	}
	r.errno = errno
	r.n = count
}

// metadata6 holds what the kernel reports about an IPv6 packet instead of its header: the sender, and control messages
// with the destination and hop limit.
type metadata6 struct {
	from    unix.RawSockaddrInet6
	control [controlLen]byte
}

// controlLen is the size of the control message buffer. It's more than enough for an IPV6_PKTINFO and an IPV6_HOPLIMIT
// message. Each has a header of at most 16 bytes. Their data takes 20 and 4 bytes, plus padding.
const controlLen = 96

// attach points h's address and control buffers at m, so that recvmmsg fills in m.
func (m *metadata6) attach(h *unix.Msghdr) {
	h.Name = (*byte)(unsafe.Pointer(&m.from))
	h.Namelen = unix.SizeofSockaddrInet6
	h.Control = &m.control[0]
	h.SetControllen(len(m.control))
}

// parseControl sets d's destination and TTL from the IPv6 control messages in b, and reports whether it found both.
func parseControl(b []byte, d *vrrp.Datagram) bool {
	var foundLimit, foundDestination bool
	for len(b) > 0 {
		header, data, rest, err := unix.ParseOneSocketControlMessage(b)
		if err != nil {
			return false
		}
		b = rest
		if header.Level != unix.IPPROTO_IPV6 {
			continue
		}
		switch {
		case header.Type == unix.IPV6_HOPLIMIT && len(data) >= 4:
			d.TTL = uint8(binary.NativeEndian.Uint32(data))
			foundLimit = true
		case header.Type == unix.IPV6_PKTINFO && len(data) >= 16:
			d.Destination = netip.AddrFrom16([16]byte(data))
			foundDestination = true
		}
	}
	return foundLimit && foundDestination
}
