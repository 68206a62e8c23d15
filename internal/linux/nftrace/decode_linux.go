package nftrace

import (
	"encoding/binary"
	"fmt"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// headerLength is the size of struct nfgenmsg, which begins with the family.
const headerLength = 4

// decode decodes a trace message.
func decode(data []byte) (e event, err error) {
	if len(data) < headerLength {
		return e, fmt.Errorf("trace of only %d bytes", len(data))
	}
	ad, err := netlink.NewAttributeDecoder(data[headerLength:])
	if err != nil {
		return e, err
	}
	ad.ByteOrder = binary.BigEndian
	e.step.Family = data[0]
	for ad.Next() {
		switch ad.Type() {
		case unix.NFTA_TRACE_ID:
			e.id = ad.Uint32()
		case unix.NFTA_TRACE_TABLE:
			e.step.Table = ad.String()
		case unix.NFTA_TRACE_CHAIN:
			e.step.Chain = ad.String()
		case unix.NFTA_TRACE_RULE_HANDLE:
			e.step.Handle = ad.Uint64()
		case unix.NFTA_TRACE_VERDICT:
			ad.Nested(e.step.decodeVerdict)
		case unix.NFTA_TRACE_POLICY:
			e.step.Drops = ad.Uint32() == nfDrop
		case unix.NFTA_TRACE_MARK:
			e.step.Mark = ad.Uint32()
		case unix.NFTA_TRACE_IIF:
			e.packet.In = int(ad.Uint32())
		case unix.NFTA_TRACE_OIF:
			e.packet.Out = int(ad.Uint32())
		case unix.NFTA_TRACE_NETWORK_HEADER:
			e.packet.Network = ad.Bytes()
		case unix.NFTA_TRACE_TRANSPORT_HEADER:
			e.packet.Transport = ad.Bytes()
		}
	}
	return e, ad.Err()
}

// decodeVerdict reads the attributes of a rule's verdict.
func (s *Step) decodeVerdict(verdict *netlink.AttributeDecoder) error {
	for verdict.Next() {
		switch verdict.Type() {
		case unix.NFTA_VERDICT_CODE:
			s.Drops = verdict.Uint32() == nfDrop
		case unix.NFTA_VERDICT_CHAIN:
			s.Jump = verdict.String()
		}
	}
	return nil
}

// nfDrop is the verdict NF_DROP.
const nfDrop = 0
