// Package connsync copies the connection table of IPVS, in the messages of the kernel's sync daemons. These daemons send
// an entry only when a packet of its connection passes, so an idle connection never reaches a node that starts later.
package connsync

import (
	"encoding/binary"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// Service is what a message needs to know of the service of an entry, and the kernel's list does not show.
type Service struct {
	Forward     ipvsctl.Forward
	FWMark      uint32
	Persistence time.Duration
	// MoveTo replaces the real server of a flow, unless it is zero. The entry then expires after a second, unless a
	// packet uses it.
	MoveTo netip.AddrPort
	// Closed makes the message say that the client has closed the connection, whatever the entry's state is.
	Closed bool
}

// Reset returns s changed so that the entry hands the flow's packets to this host unchanged. The host has no socket for
// them, so it resets the connection.
func (s Service) Reset(c ipvsctl.Connection) Service {
	s.Forward = ipvsctl.DR
	s.MoveTo = c.Virtual
	return s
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

const (
	// established is the only state in which the kernel counts a connection as active.
	established = "ESTABLISHED"
	// finWait is the state of a half-closed connection, whose packets the kernel still forwards.
	finWait = "FIN_WAIT"
)

// states has the numbers of the states that are worth a copy. A handshake is sent by the kernel when it ends.
var states = map[state]uint16{
	{ipvsctl.TCP, established}:  1,
	{ipvsctl.TCP, finWait}:      4,
	{ipvsctl.TCP, "TIME_WAIT"}:  5,
	{ipvsctl.TCP, "CLOSE_WAIT"}: 7,
	{ipvsctl.UDP, "UDP"}:        0,
	{ipvsctl.SCTP, established}: 8,
}

// IsFlow reports whether an entry is an established connection or a UDP flow, and a copy can carry it.
func IsFlow(c ipvsctl.Connection) bool {
	inUse := c.State == established || c.Protocol == ipvsctl.UDP
	server := c.Dest.Addr()
	return inUse && !c.Template() && !server.IsLoopback() && server.Is6() == c.Client.Addr().Is6()
}

// message is a datagram that is being filled.
type message struct {
	data    []byte // its capacity is the largest size
	entries int
	records int // an entry may need two
}

func newMessage(size int) message { return message{data: make([]byte, headerSize, size)} }

func (m *message) full() bool { return len(m.data)+2*entrySize6 > cap(m.data) }

// add adds an entry. It reports false for one that is not worth a copy, or that the format cannot express.
func (m *message) add(c ipvsctl.Connection, s Service) bool {
	if s.MoveTo.IsValid() {
		c.Dest = s.MoveTo
		c.Expires = 0
	}
	flags := forwardFlags[s.Forward]
	timeout := c.Expires + time.Second // the list rounds down
	if s.Closed {
		c.State = finWait
		timeout = 0 // the receiver then uses its own timeout for that state
	}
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
	if c.Dest.Addr().Is6() != c.Client.Addr().Is6() {
		return false
	}
	r := record{Connection: c, mark: s.FWMark, flags: flags, state: number, timeout: timeout}

	// If the receiver has the flow with a different server, it ignores an inactive record, and those of UDP always are.
	// So an active one precedes it if this node has chosen the server.
	chosenHere := !c.Learned || s.MoveTo.IsValid()
	if c.Protocol == ipvsctl.UDP && !c.Template() && chosenHere {
		active := r
		active.flags &^= flagInactive
		m.put(active)
	}
	m.put(r)
	m.entries++
	return true
}

// record is an entry with the values that a message has for it.
type record struct {
	ipvsctl.Connection
	mark, flags uint32
	state       uint16
	timeout     time.Duration
}

func (m *message) put(r record) {
	kind, size := byte(0), uint16(entrySize4)
	if r.Client.Addr().Is6() {
		kind = typeIPv6
		size = entrySize6
	}
	be := binary.BigEndian
	b := append(m.data, kind, byte(r.Protocol))
	b = be.AppendUint16(b, size)
	b = be.AppendUint32(b, r.flags)
	b = be.AppendUint16(b, r.state)
	b = be.AppendUint16(b, r.Client.Port())
	b = be.AppendUint16(b, r.Virtual.Port())
	b = be.AppendUint16(b, r.Dest.Port())
	b = be.AppendUint32(b, r.mark)
	b = be.AppendUint32(b, uint32(r.timeout/time.Second))
	b = append(b, r.Client.Addr().AsSlice()...)
	b = append(b, r.Virtual.Addr().AsSlice()...)
	m.data = append(b, r.Dest.Addr().AsSlice()...)
	m.records++
}

// take returns the datagram for the daemons with an ID, and empties the message. The result is valid until add.
func (m *message) take(id uint8) []byte {
	datagram := m.data
	datagram[1] = id
	binary.BigEndian.PutUint16(datagram[2:], uint16(len(datagram)))
	datagram[4] = byte(m.records)
	datagram[5] = version
	*m = message{data: m.data[:headerSize]}
	return datagram
}
