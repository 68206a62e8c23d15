package nftrace

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

// entrySeconds is the lifetime of an entry, so that the entries of a killed process expire.
const entrySeconds = 60

// The status bits of an entry, from the kernel's nf_conntrack_common.h.
const (
	statusSeenReply    = 1 << 1
	statusConfirmed    = 1 << 3
	statusFixedTimeout = 1 << 10
)

// flow is the direction of a connection from its client to its server.
type flow struct {
	protocol       uint8
	client, server netip.AddrPort
}

// entries creates the entries of connection tracking that test packets belong to, and removes them again.
type entries struct {
	conn    *netlink.Conn // nil until a packet needs an entry
	created map[flow]bool // the flows whose entries close has to remove
}

// prepare creates the entry that a packet needs, if any. It never changes an existing entry.
func (e *entries) prepare(p Packet) (err error) {
	f := flow{protocol: p.Protocol, client: p.Source, server: p.Destination}
	if p.Forwarded() {
		f = f.reverse()
	}
	if !p.Tracking.HasEntry() || e.created[f] {
		return nil
	}
	if e.conn == nil {
		if e.conn, err = netlink.Dial(unix.NETLINK_NETFILTER, nil); err != nil {
			return err
		}
		e.created = make(map[flow]bool)
	}
	addAttributes := func(a *netlink.AttributeEncoder) { f.describe(a, p.Tracking) }
	err = e.request(nl.IPCTNL_MSG_CT_NEW, netlink.Create|netlink.Excl, f, addAttributes)
	if errors.Is(err, unix.EEXIST) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("creating a tracked connection for a test packet: %w", err)
	}
	e.created[f] = true
	return nil
}

func (e *entries) close() {
	noAttributes := func(*netlink.AttributeEncoder) {}
	for f := range e.created {
		_ = e.request(nl.IPCTNL_MSG_CT_DELETE, 0, f, noAttributes) // it expires anyway
	}
	if e.conn != nil {
		_ = e.conn.Close()
	}
}

// request sends a request about the entry of a flow. It uses netlink directly, because the library sends no status.
// The function addAttributes adds the attributes that follow the flow's tuple.
func (e *entries) request(
	kind netlink.HeaderType, flags netlink.HeaderFlags, f flow, addAttributes func(*netlink.AttributeEncoder),
) error {
	attributes := netlink.NewAttributeEncoder()
	attributes.ByteOrder = binary.BigEndian
	attributes.Nested(nl.CTA_TUPLE_ORIG, f.encode)
	addAttributes(attributes)
	data, err := attributes.Encode()
	if err != nil {
		return err
	}
	family := byte(unix.AF_INET)
	if f.client.Addr().Is6() {
		family = unix.AF_INET6
	}
	netfilterHeader := []byte{family, unix.NFNETLINK_V0, 0, 0}
	_, err = e.conn.Execute(netlink.Message{
		Header: netlink.Header{
			Type:  unix.NFNL_SUBSYS_CTNETLINK<<8 | kind,
			Flags: netlink.Request | netlink.Acknowledge | flags,
		},
		Data: append(netfilterHeader, data...),
	})
	return err
}

func (f flow) reverse() flow { return flow{protocol: f.protocol, client: f.server, server: f.client} }

// describe adds the attributes of a new entry.
func (f flow) describe(a *netlink.AttributeEncoder, tracking Tracking) {
	status := uint32(statusConfirmed | statusFixedTimeout)
	state := uint8(nl.TCP_CONNTRACK_SYN_SENT)
	if tracking == Established {
		status |= statusSeenReply
		state = nl.TCP_CONNTRACK_ESTABLISHED
	}
	a.Nested(nl.CTA_TUPLE_REPLY, f.reverse().encode)
	a.Uint32(nl.CTA_TIMEOUT, entrySeconds)
	a.Uint32(nl.CTA_STATUS, status)
	if f.protocol != rawip.TCP {
		return
	}
	a.Nested(nl.CTA_PROTOINFO, func(info *netlink.AttributeEncoder) error {
		info.Nested(nl.CTA_PROTOINFO_TCP, func(tcp *netlink.AttributeEncoder) error {
			tcp.Uint8(nl.CTA_PROTOINFO_TCP_STATE, state)
			return nil
		})
		return nil
	})
}

// encode adds the attributes of a tuple.
func (f flow) encode(tuple *netlink.AttributeEncoder) error {
	tuple.Nested(nl.CTA_TUPLE_IP, func(a *netlink.AttributeEncoder) error {
		if f.client.Addr().Is6() {
			a.Bytes(nl.CTA_IP_V6_SRC, f.client.Addr().AsSlice())
			a.Bytes(nl.CTA_IP_V6_DST, f.server.Addr().AsSlice())
		} else {
			a.Bytes(nl.CTA_IP_V4_SRC, f.client.Addr().AsSlice())
			a.Bytes(nl.CTA_IP_V4_DST, f.server.Addr().AsSlice())
		}
		return nil
	})
	tuple.Nested(nl.CTA_TUPLE_PROTO, func(a *netlink.AttributeEncoder) error {
		a.Uint8(nl.CTA_PROTO_NUM, f.protocol)
		a.Uint16(nl.CTA_PROTO_SRC_PORT, f.client.Port())
		a.Uint16(nl.CTA_PROTO_DST_PORT, f.server.Port())
		return nil
	})
	return nil
}
