package vrrpsock

import (
	"encoding/binary"
	"slices"
	"testing"
	"unsafe"

	"github.com/mdlayher/netlink"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/vrrp"
)

// controlMessage returns a control message in the kernel's format.
func controlMessage(level, kind int, data []byte) []byte {
	b := make([]byte, unix.CmsgSpace(len(data)))
	header := (*unix.Cmsghdr)(unsafe.Pointer(&b[0]))
	header.SetLen(unix.CmsgLen(len(data)))
	header.Level = int32(level)
	header.Type = int32(kind)
	headerLen := unix.CmsgLen(0)
	copy(b[headerLen:], data)
	return b
}

func TestParseControl(t *testing.T) {
	hopLimit := binary.NativeEndian.AppendUint32(nil, 255)
	limit := controlMessage(unix.IPPROTO_IPV6, unix.IPV6_HOPLIMIT, hopLimit)
	destinationAndIndex := append(vrrp.Group6.AsSlice(), 0, 0, 0, 0)
	info := controlMessage(unix.IPPROTO_IPV6, unix.IPV6_PKTINFO, destinationAndIndex)
	other := controlMessage(unix.SOL_SOCKET, unix.SO_TIMESTAMP, make([]byte, 16))
	var d vrrp.Datagram
	complete := [][]byte{
		slices.Concat(limit, info),
		slices.Concat(info, other, limit),
	}
	for _, good := range complete {
		d = vrrp.Datagram{}
		ok := parseControl(good, &d)
		if !ok || d.TTL != 255 || d.Destination != vrrp.Group6 {
			t.Errorf("parseControl(%x) = %+v", good, d)
		}
	}
	shortInfo := controlMessage(unix.IPPROTO_IPV6, unix.IPV6_PKTINFO, make([]byte, 12))
	otherLevel := controlMessage(unix.SOL_SOCKET, unix.IPV6_HOPLIMIT, hopLimit)
	tests := map[string][]byte{
		"nothing":                   nil,
		"no hop limit":              info,
		"no destination":            limit,
		"cut":                       slices.Concat(limit, info[:10]),
		"short destination":         slices.Concat(limit, shortInfo),
		"hop limit of another kind": slices.Concat(otherLevel, info),
	}
	for name, bad := range tests {
		if parseControl(bad, &d) {
			t.Errorf("%s: accepted", name)
		}
	}
	room := len(ipv6.NewControlMessage(ipv6.FlagHopLimit | ipv6.FlagDst))
	if room > controlLen {
		t.Errorf("the control messages need %d octets, there is room for %d", room, controlLen)
	}
}

func TestParseAddressReply(t *testing.T) {
	reply := func(kind netlink.HeaderType, flags byte, index uint32) []netlink.Message {
		data := []byte{unix.AF_INET6, 128, flags, 0} // family, prefix length, flags and scope
		data = binary.NativeEndian.AppendUint32(data, index)
		return []netlink.Message{{Header: netlink.Header{Type: kind}, Data: data}}
	}
	const (
		index   = 7
		noFlags = 0
	)
	address := func(flags byte) []netlink.Message { return reply(unix.RTM_NEWADDR, flags, index) }
	cut := address(noFlags)
	cut[0].Data = cut[0].Data[:6]
	tests := []struct {
		name   string
		give   []netlink.Message
		usable bool
		bad    bool
	}{
		{name: "permanent", give: address(unix.IFA_F_PERMANENT), usable: true},
		{name: "being checked", give: address(unix.IFA_F_TENTATIVE)},
		{name: "being checked, optimistic", give: address(unix.IFA_F_TENTATIVE | unix.IFA_F_OPTIMISTIC), usable: true},
		{name: "a duplicate", give: address(unix.IFA_F_DADFAILED | unix.IFA_F_PERMANENT)},
		{name: "of another interface", give: reply(unix.RTM_NEWADDR, noFlags, index+1)},
		{name: "an error", give: reply(unix.NLMSG_ERROR, noFlags, index), bad: true},
		{name: "of another type", give: reply(unix.RTM_NEWROUTE, noFlags, index), bad: true},
		{name: "cut", give: cut, bad: true},
		{name: "empty", bad: true},
	}
	for _, test := range tests {
		got, err := parseAddressReply(test.give, index)
		failed := err != nil
		if got.usable != test.usable || failed != test.bad {
			t.Errorf("%s: %v, %v, want %v", test.name, got, err, test.usable)
		}
	}
}
