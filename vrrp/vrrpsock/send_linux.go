package vrrpsock

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/vrrp"
)

// sender holds the data that Send and SendTo reuse.
type sender struct {
	source   netip.Addr
	control  []byte // the control message with the source address and interface
	group    *net.IPAddr
	peers    map[netip.Addr]*net.IPAddr
	buffers  [][]byte
	messages []ipv4.Message
}

// Send implements vrrp.Port with sendmmsg(2).
func (p *port) Send(source netip.Addr, messages [][]byte) (int, error) {
	p.sender.begin(source, p.index)
	for _, m := range messages {
		p.sender.add(m, p.sender.group)
	}
	return p.write(source)
}

// SendTo implements vrrp.Port. If a message cannot be sent through the interface that its field Via names, SendTo
// uses the port's interface instead.
func (p *port) SendTo(source netip.Addr, messages []vrrp.Outgoing) (int, error) {
	for sent := 0; sent < len(messages); {
		rest := messages[sent:]
		run := rest[:sameWay(rest)]
		if run[0].Via != "" {
			if n := p.frames.send(source, run); n > 0 {
				sent += n
				continue
			}
			run = run[:1]
		}
		n, err := p.sendTo(source, run)
		if sent += n; err != nil || n == 0 {
			return sent, err
		}
	}
	return len(messages), nil
}

// sameWay counts the leading messages that are sent the same way as the first: all with Via set, or all without.
func sameWay(messages []vrrp.Outgoing) int {
	n := 1
	for n < len(messages) && (messages[n].Via == "") == (messages[0].Via == "") {
		n++
	}
	return n
}

func (p *port) sendTo(source netip.Addr, messages []vrrp.Outgoing) (int, error) {
	p.sender.begin(source, p.index)
	for _, m := range messages {
		p.sender.add(m.Message, p.sender.peer(m.To))
	}
	return p.write(source)
}

// add adds a message to the batch.
func (s *sender) add(message []byte, to *net.IPAddr) {
	s.buffers = append(s.buffers, message)
	s.messages = append(s.messages, ipv4.Message{Buffers: s.buffers[len(s.buffers)-1:], OOB: s.control, Addr: to})
}

// peer returns the address in the form of package net, from a cache to avoid garbage.
func (s *sender) peer(a netip.Addr) *net.IPAddr {
	if !a.IsValid() {
		return s.group
	}
	known := s.peers[a]
	if known == nil {
		known = &net.IPAddr{IP: a.AsSlice()}
		s.peers[a] = known
	}
	return known
}

// write hands the prepared messages to the kernel.
func (p *port) write(source netip.Addr) (int, error) {
	// Do not wait for room in a stuck device queue: that would delay all other links.
	n, err := p.packet.WriteBatch(p.sender.messages, unix.MSG_DONTWAIT)
	if errors.Is(err, unix.EPERM) {
		err = vrrp.ErrFirewall
	}
	if err != nil {
		return max(n, 0), fmt.Errorf("sending on %s from %s: %w", p.ifname, source, err)
	}
	return n, nil
}

// begin starts an empty batch of messages from a source address.
func (s *sender) begin(source netip.Addr, index int) {
	s.buffers, s.messages = s.buffers[:0], s.messages[:0]
	switch {
	case source == s.source:
		return
	case source.Is4():
		s.control = (&ipv4.ControlMessage{Src: source.AsSlice(), IfIndex: index}).Marshal()
	default:
		s.control = (&ipv6.ControlMessage{Src: source.AsSlice(), IfIndex: index}).Marshal()
	}
	s.source = source
}
