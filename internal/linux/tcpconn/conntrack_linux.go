package tcpconn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Numbers of linux/netfilter/nfnetlink_conntrack.h and nf_conntrack_common.h that package nl lacks.
const (
	ctaStatusMask  = 26
	sourceNAT      = 1 << 4 // IPS_SRC_NAT
	destinationNAT = 1 << 5 // IPS_DST_NAT
)

// translation is a kind of NAT.
type translation struct {
	status  uint32 // the bit of its entries
	arrives uint16 // the direction in which packets arrive for the address of this host
}

var (
	incoming = translation{status: destinationNAT, arrives: nl.CTA_TUPLE_ORIG}
	outgoing = translation{status: sourceNAT, arrives: nl.CTA_TUPLE_REPLY}
)

// Tracked reports whether the kernel tracks any connection. It reads a sysctl, because a netlink request
// would make the kernel load the module.
func Tracked() bool {
	count, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count")
	return err == nil && strings.TrimSpace(string(count)) != "0"
}

// read returns the open connections at some addresses that have this translation. It keeps no other entries in memory,
// because the table may have millions.
func (t translation) read(wanted map[netip.Addr]bool) (all []Connection, err error) {
	if !Tracked() {
		return nil, nil
	}
	status := binary.BigEndian.AppendUint32(nil, t.status)
	const getEntries = unix.NFNL_SUBSYS_CTNETLINK<<8 | nl.IPCTNL_MSG_CT_GET
	request := nl.NewNetlinkRequest(getEntries, unix.NLM_F_DUMP)
	request.AddData(&nl.Nfgenmsg{NfgenFamily: unix.AF_UNSPEC, Version: unix.NFNETLINK_V0})
	request.AddData(nl.NewRtAttr(nl.CTA_STATUS, status)) // Linux before 5.15 ignores this filter
	request.AddData(nl.NewRtAttr(ctaStatusMask, status))
	err = request.ExecuteIter(unix.NETLINK_NETFILTER, 0, func(message []byte) bool {
		if len(message) < nl.SizeofNfgenmsg {
			return true
		}
		c, ok := t.parse(message[nl.SizeofNfgenmsg:])
		if ok && wanted[c.Local.Addr()] {
			all = append(all, c)
		}
		return true
	})
	if err != nil && !errors.Is(err, nl.ErrDumpInterrupted) {
		return nil, fmt.Errorf("listing tracked connections (the kernel needs the module nf_conntrack_netlink): %w", err)
	}
	return all, nil
}

// parse reads an entry of connection tracking. It returns false unless that is an open TCP connection with this
// translation.
func (t translation) parse(entry []byte) (Connection, bool) {
	status := attribute(entry, nl.CTA_STATUS)
	if len(status) != 4 {
		return Connection{}, false
	}
	translated := binary.BigEndian.Uint32(status)&t.status != 0
	if !translated {
		return Connection{}, false
	}
	state := attribute(entry, nl.CTA_PROTOINFO, nl.CTA_PROTOINFO_TCP, nl.CTA_PROTOINFO_TCP_STATE)
	if len(state) != 1 || !isOpen(state[0]) {
		return Connection{}, false
	}
	tuple := attribute(entry, t.arrives)
	c := Connection{
		Local:  tupleEnd(tuple, nl.CTA_IP_V4_DST, nl.CTA_IP_V6_DST, nl.CTA_PROTO_DST_PORT),
		Remote: tupleEnd(tuple, nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC, nl.CTA_PROTO_SRC_PORT),
	}
	return c, c.Local.IsValid() && c.Remote.IsValid()
}

// isOpen reports whether a TCP state of connection tracking is that of an open connection.
func isOpen(state byte) bool {
	return nl.TCP_CONNTRACK_SYN_RECV <= state && state <= nl.TCP_CONNTRACK_LAST_ACK
}

// tupleEnd returns one end of a tuple. The arguments are the types of its attributes.
func tupleEnd(tuple []byte, ipv4, ipv6, port uint16) netip.AddrPort {
	address, ok := netip.AddrFromSlice(attribute(tuple, nl.CTA_TUPLE_IP, ipv4))
	if !ok {
		address, _ = netip.AddrFromSlice(attribute(tuple, nl.CTA_TUPLE_IP, ipv6))
	}
	number := attribute(tuple, nl.CTA_TUPLE_PROTO, port)
	if len(number) != 2 {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(address, binary.BigEndian.Uint16(number))
}

// attribute returns the value at a path of nested netlink attributes, or nil.
func attribute(data []byte, path ...uint16) []byte {
	if len(path) == 0 {
		return data
	}
	all, err := netlink.NewAttributeDecoder(data)
	if err != nil {
		return nil
	}
	for all.Next() {
		if all.Type() == path[0] {
			return attribute(all.Bytes(), path[1:]...)
		}
	}
	return nil
}
