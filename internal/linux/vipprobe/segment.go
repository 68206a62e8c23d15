package vipprobe

import (
	"encoding/binary"
	"net/netip"

	"github.com/haldir-lb/haldir/internal/util/rawip"
)

const (
	headerTCP = 20

	flagSYN = 0x02
	flagRST = 0x04
	flagACK = 0x10
)

// segment is a TCP segment without data.
type segment struct {
	from, to netip.AddrPort
	seq, ack uint32
	flags    uint8
}

// packet returns the IP packet with the segment.
func (s segment) packet() rawip.Packet {
	b := make([]byte, headerTCP)
	binary.BigEndian.PutUint16(b[0:], s.from.Port())
	binary.BigEndian.PutUint16(b[2:], s.to.Port())
	binary.BigEndian.PutUint32(b[4:], s.seq)
	binary.BigEndian.PutUint32(b[8:], s.ack)
	b[12] = headerTCP / 4 << 4
	b[13] = s.flags
	binary.BigEndian.PutUint16(b[14:], 1024) // window
	p := rawip.Packet{Source: s.from.Addr(), Destination: s.to.Addr(), Protocol: rawip.TCP, TTL: 64, Payload: b}
	binary.BigEndian.PutUint16(b[16:], p.Checksum())
	return p
}

// parse decodes the TCP segment of an IP packet.
func parse(b []byte) (s segment, ok bool) {
	p, ok := rawip.Parse(b)
	b = p.Payload
	if !ok || p.Protocol != rawip.TCP || len(b) < headerTCP {
		return segment{}, false
	}
	return segment{
		from:  netip.AddrPortFrom(p.Source, binary.BigEndian.Uint16(b)),
		to:    netip.AddrPortFrom(p.Destination, binary.BigEndian.Uint16(b[2:])),
		seq:   binary.BigEndian.Uint32(b[4:]),
		ack:   binary.BigEndian.Uint32(b[8:]),
		flags: b[13],
	}, true
}
