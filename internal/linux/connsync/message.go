// Package connsync copies the connection table of IPVS, in the messages of the kernel's sync daemons. These daemons send
// an entry only when a packet of its connection passes, so an idle connection never reaches a node that starts later.
package connsync

import (
	"encoding/binary"
	"time"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// Service is what a message needs to know of the service of an entry, and the kernel's list does not show.
type Service struct {
	Forward     ipvsctl.Forward
	FWMark      uint32
	Persistence time.Duration
}

// The format of version 1, from net/netfilter/ipvs/ip_vs_sync.c.
const (
	version    = 1
	headerSize = 8
	entrySize4 = 36
	entrySize6 = 72
	typeIPv6   = 1
)

// The flags of an entry, from linux/ip_vs.h.
const (
	flagTunnel   = 0x0002
	flagRoute    = 0x0003
	flagNoOutput = 0x0080 // the director sees no replies
	flagInactive = 0x0100
	flagTemplate = 0x1000
)

var forwardFlags = map[ipvsctl.Forward]uint32{
	ipvsctl.TUN: flagTunnel | flagNoOutput,
	ipvsctl.DR:  flagRoute | flagNoOutput,
}

// assured is the state of a template that a connection has used.
const assured = 1

// state is a state of a protocol, as the kernel lists it.
type state struct {
	protocol ipvsctl.Protocol
	name     string
}

// established is the only state in which the kernel counts a connection as active.
const established = "ESTABLISHED"

// states has the numbers of the states that are worth a copy. A handshake is sent by the kernel when it ends.
var states = map[state]uint16{
	{ipvsctl.TCP, established}:  1,
	{ipvsctl.TCP, "FIN_WAIT"}:   4,
	{ipvsctl.TCP, "TIME_WAIT"}:  5,
	{ipvsctl.TCP, "CLOSE_WAIT"}: 7,
	{ipvsctl.UDP, "UDP"}:        0,
	{ipvsctl.SCTP, established}: 8,
}

// message is a datagram that is being filled.
type message struct {
	data    []byte // its capacity is the largest size
	entries int
}

func newMessage(size int) message { return message{data: make([]byte, headerSize, size)} }

func (m *message) full() bool { return len(m.data)+entrySize6 > cap(m.data) }

// add adds an entry. It reports false for one that is not worth a copy, or that the format cannot express.
func (m *message) add(c ipvsctl.Connection, s Service) bool {
	flags := forwardFlags[s.Forward]
	timeout := c.Expires + time.Second // the list rounds down
	number, worthCopy := states[state{c.Protocol, c.State}]
	switch {
	case c.Template():
		flags |= flagTemplate
		number = assured
		// The master keeps a template as long as it has connections. The receiver does not know them.
		timeout = max(timeout, s.Persistence)
	case !worthCopy:
		return false
	case c.State != established:
		flags |= flagInactive
	}
	ipv6 := c.Client.Addr().Is6()
	if c.Dest.Addr().Is6() != ipv6 {
		return false
	}

	kind, size := byte(0), uint16(entrySize4)
	if ipv6 {
		kind = typeIPv6
		size = entrySize6
	}
	be := binary.BigEndian
	b := append(m.data, kind, byte(c.Protocol))
	b = be.AppendUint16(b, size)
	b = be.AppendUint32(b, flags)
	b = be.AppendUint16(b, number)
	b = be.AppendUint16(b, c.Client.Port())
	b = be.AppendUint16(b, c.Virtual.Port())
	b = be.AppendUint16(b, c.Dest.Port())
	b = be.AppendUint32(b, s.FWMark)
	b = be.AppendUint32(b, uint32(timeout/time.Second))
	b = append(b, c.Client.Addr().AsSlice()...)
	b = append(b, c.Virtual.Addr().AsSlice()...)
	m.data = append(b, c.Dest.Addr().AsSlice()...)
	m.entries++
	return true
}

// take returns the datagram for the daemons with an ID, and empties the message. The result is valid until add.
func (m *message) take(id uint8) []byte {
	datagram := m.data
	datagram[1] = id
	binary.BigEndian.PutUint16(datagram[2:], uint16(len(datagram)))
	datagram[4] = byte(m.entries)
	datagram[5] = version
	*m = message{data: m.data[:headerSize]}
	return datagram
}
