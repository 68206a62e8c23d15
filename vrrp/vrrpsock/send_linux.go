package vrrpsock

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"os"
	"unsafe"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/vrrp"
)

// sender sends batches of messages with sendmmsg(2), reusing its buffers between calls. The batch writer in x/net would
// make an ordinary system call, which wakes the runtime's monitor thread; see rawSocket.
type sender struct {
	group    netip.Addr // the family's multicast group
	source   netip.Addr // the source address that control was built for
	control  []byte     // the control message with the source address and interface
	batch    []envelope
	headers  []mmsghdr
	sent     int              // the number of messages that the last sendmmsg has sent, if errno is 0
	errno    unix.Errno       // the error of the last sendmmsg
	sendFunc func(fd uintptr) // the sendmmsg method, bound once to avoid allocating
}

// envelope is a message and its destination, in the structures that sendmmsg(2) takes. Only one of to4 and to6 is set.
type envelope struct {
	message unix.Iovec
	to4     unix.RawSockaddrInet4
	to6     unix.RawSockaddrInet6
}

func (s *sender) init(family vrrp.Family) {
	s.group = family.Group()
	s.sendFunc = s.sendmmsg
}

// Send implements vrrp.Port with sendmmsg(2).
func (p *port) Send(source netip.Addr, messages [][]byte) (int, error) {
	p.sender.begin(source, p.index)
	for _, m := range messages {
		p.sender.add(m, p.sender.group)
	}
	return p.write(source)
}

// SendTo implements vrrp.Port. If a message cannot be sent through the interface named in its Via field, SendTo uses
// the port's interface instead.
func (p *port) SendTo(source netip.Addr, messages []vrrp.Outgoing) (int, error) {
	for sent := 0; sent < len(messages); {
		rest := messages[sent:]
		batch := rest[:countSameWay(rest)]
		if batch[0].Via != "" {
			n := p.frames.send(source, batch)
			if n > 0 {
				sent += n
				continue
			}
			batch = batch[:1] // only the message that has failed goes through the port's interface
		}
		n, err := p.sendTo(source, batch)
		sent += n
		if err != nil {
			return sent, err
		}
		if n == 0 { // no progress, so leave the rest to the caller
			return sent, nil
		}
	}
	return len(messages), nil
}

// countSameWay counts the leading messages that are sent the same way as the first: all with Via set, or all without.
func countSameWay(messages []vrrp.Outgoing) int {
	hasVia := func(i int) bool { return messages[i].Via != "" }
	n := 1
	for n < len(messages) && hasVia(n) == hasVia(0) {
		n++
	}
	return n
}

// sendTo sends messages through the raw socket, ignoring their Via fields. A message without a destination goes to the
// multicast group.
func (p *port) sendTo(source netip.Addr, messages []vrrp.Outgoing) (int, error) {
	p.sender.begin(source, p.index)
	for _, m := range messages {
		destination := cmp.Or(m.To, p.sender.group)
		p.sender.add(m.Message, destination)
	}
	return p.write(source)
}

// add adds a message to the batch.
func (s *sender) add(message []byte, to netip.Addr) {
	var e envelope
	e.message.Base = unsafe.SliceData(message)
	e.message.SetLen(len(message))
	if to.Is4() {
		e.to4 = unix.RawSockaddrInet4{Family: unix.AF_INET, Addr: to.As4()}
	} else {
		e.to6 = unix.RawSockaddrInet6{Family: unix.AF_INET6, Addr: to.As16()}
	}
	s.batch = append(s.batch, e)
}

// write sends the batch in p.sender and returns how many messages were sent. It reports EPERM as vrrp.ErrFirewall.
// source is only used in the error text.
func (p *port) write(source netip.Addr) (int, error) {
	s := &p.sender
	err := p.raw.Control(s.sendFunc)
	switch {
	case err != nil:
		err = net.ErrClosed
	case s.errno == 0:
		return s.sent, nil
	case s.errno == unix.EPERM:
		err = vrrp.ErrFirewall
	default:
		err = os.NewSyscallError("sendmmsg", s.errno)
	}
	return 0, fmt.Errorf("sending on %s from %s: %w", p.ifname, source, err)
}

// sendmmsg makes one sendmmsg(2) call for the batch, and stores the result in s.sent and s.errno. It doesn't wait for
// room in a stuck device queue, because that would delay adverts on all other interfaces.
func (s *sender) sendmmsg(fd uintptr) {
	s.headers = s.headers[:0]
	for i := range s.batch {
		e := &s.batch[i]
		h := unix.Msghdr{Iov: &e.message, Iovlen: 1, Control: unsafe.SliceData(s.control)}
		h.SetControllen(len(s.control))
		h.Name = (*byte)(unsafe.Pointer(&e.to4))
		h.Namelen = unix.SizeofSockaddrInet4
		if e.to6.Family == unix.AF_INET6 {
			h.Name = (*byte)(unsafe.Pointer(&e.to6))
			h.Namelen = unix.SizeofSockaddrInet6
		}
		s.headers = append(s.headers, mmsghdr{hdr: h})
	}

	first := unsafe.SliceData(s.headers)
	n, _, errno := unix.RawSyscall6(unix.SYS_SENDMMSG, fd,
		uintptr(unsafe.Pointer(first)), uintptr(len(s.headers)), unix.MSG_DONTWAIT, 0, 0)
	s.sent = int(n)
	s.errno = errno
}

// begin starts an empty batch of messages to be sent from source, through the interface with the given index.
func (s *sender) begin(source netip.Addr, index int) {
	s.batch = s.batch[:0]
	switch {
	case source == s.source:
		return
	case source.Is4():
		message := ipv4.ControlMessage{Src: source.AsSlice(), IfIndex: index}
		s.control = message.Marshal()
	default:
		message := ipv6.ControlMessage{Src: source.AsSlice(), IfIndex: index}
		s.control = message.Marshal()
	}
	s.source = source
}
