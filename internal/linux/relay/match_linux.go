package relay

import (
	"encoding/binary"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nft"
)

func be16(n uint16) []byte { return binary.BigEndian.AppendUint16(nil, n) }

func verdict(kind expr.VerdictKind) []expr.Any { return []expr.Any{&expr.Verdict{Kind: kind}} }

func counter() []expr.Any { return []expr.Any{&expr.Counter{}} }

// meta returns the nftables expressions that compare a packet's metadata, such as its input interface, with value.
func meta(key expr.MetaKey, op expr.CmpOp, value ...byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Op: op, Register: 1, Data: value}}
}

// load returns the nftables expression that copies bytes from a packet header into a register.
func load(register uint32, header expr.PayloadBase, offset, length uint32) *expr.Payload {
	return &expr.Payload{DestRegister: register, Base: header, Offset: offset, Len: length}
}

// store returns the nftables expressions that overwrite bytes in a packet header. They don't update any checksum.
func store(header expr.PayloadBase, offset uint32, data []byte) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: 1, Data: data},
		&expr.Payload{
			OperationType:  expr.PayloadWrite,
			SourceRegister: 1,
			Base:           header,
			Offset:         offset,
			Len:            uint32(len(data)),
		},
	}
}

// Offsets in the TCP header. UDP and SCTP have their ports in the same places.
const (
	sourcePortAt      = 0
	destinationPortAt = 2
	sequenceAt        = 4
	ackAt             = 8
	flagsAt           = 13
)

func toPorts(r PortRange) []expr.Any { return ports(destinationPortAt, r) }

func fromPorts(r PortRange) []expr.Any { return ports(sourcePortAt, r) }

func ports(offset uint32, r PortRange) []expr.Any {
	return []expr.Any{
		load(1, expr.PayloadBaseTransportHeader, offset, 2),
		nft.CompareRange(expr.CmpOpEq, be16(r.From), be16(r.To)),
	}
}

// interfaceName pads an interface name with zeros to IFNAMSIZ, which is the form that nftables compares.
func interfaceName(name string) []byte {
	padded := make([]byte, unix.IFNAMSIZ)
	copy(padded, name)
	return padded
}
