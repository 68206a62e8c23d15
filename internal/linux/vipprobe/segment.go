package vipprobe

import (
	"encoding/binary"
	"net/netip"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

const (
	headerTCP = 20

	flagSYN = 0x02
	flagRST = 0x04
	flagACK = 0x10
)

// Offsets in the header of TCP.
const (
	sourcePortAt      = 0
	destinationPortAt = 2
	seqAt             = 4
	ackAt             = 8
	dataOffsetAt      = 12
	flagsAt           = 13
	windowAt          = 14
	checksumAt        = 16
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
	binary.BigEndian.PutUint16(b[sourcePortAt:], s.from.Port())
	binary.BigEndian.PutUint16(b[destinationPortAt:], s.to.Port())
	binary.BigEndian.PutUint32(b[seqAt:], s.seq)
	binary.BigEndian.PutUint32(b[ackAt:], s.ack)
	b[dataOffsetAt] = (headerTCP / 4) << 4 // in words, in the upper four bits
	b[flagsAt] = s.flags
	binary.BigEndian.PutUint16(b[windowAt:], 1024)
	p := rawip.Packet{
		Source:      s.from.Addr(),
		Destination: s.to.Addr(),
		Protocol:    rawip.TCP,
		TTL:         64,
		Payload:     b,
	}
	binary.BigEndian.PutUint16(b[checksumAt:], p.Checksum())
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
		from:  netip.AddrPortFrom(p.Source, binary.BigEndian.Uint16(b[sourcePortAt:])),
		to:    netip.AddrPortFrom(p.Destination, binary.BigEndian.Uint16(b[destinationPortAt:])),
		seq:   binary.BigEndian.Uint32(b[seqAt:]),
		ack:   binary.BigEndian.Uint32(b[ackAt:]),
		flags: b[flagsAt],
	}, true
}
