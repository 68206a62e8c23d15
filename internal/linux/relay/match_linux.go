package relay

import (
	"encoding/binary"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

func be16(n uint16) []byte { return binary.BigEndian.AppendUint16(nil, n) }

func verdict(kind expr.VerdictKind) []expr.Any { return []expr.Any{&expr.Verdict{Kind: kind}} }

func counter() []expr.Any { return []expr.Any{&expr.Counter{}} }

// meta compares a property of the packet.
func meta(key expr.MetaKey, op expr.CmpOp, value ...byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Op: op, Register: 1, Data: value}}
}

// load copies bytes of a header into a register.
func load(register uint32, header expr.PayloadBase, offset, length uint32) *expr.Payload {
	return &expr.Payload{DestRegister: register, Base: header, Offset: offset, Len: length}
}

// store overwrites bytes of a header that has no checksum.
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

// The offsets in the header of TCP. UDP and SCTP have their ports in the same places.
const (
	sourcePortAt      = 0
	destinationPortAt = 2
	flagsAt           = 13
)

func toPorts(r PortRange) []expr.Any { return ports(destinationPortAt, r) }

func fromPorts(r PortRange) []expr.Any { return ports(sourcePortAt, r) }

func ports(offset uint32, r PortRange) []expr.Any {
	return []expr.Any{
		load(1, expr.PayloadBaseTransportHeader, offset, 2),
		&expr.Range{Op: expr.CmpOpEq, Register: 1, FromData: be16(r.From), ToData: be16(r.To)},
	}
}

// interfaceName returns a name in the form in which the kernel compares it.
func interfaceName(name string) []byte {
	padded := make([]byte, unix.IFNAMSIZ)
	copy(padded, name)
	return padded
}
