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

// controlOf returns a control message in the kernel's format.
func controlOf(level, kind int, data []byte) []byte {
	b := make([]byte, unix.CmsgSpace(len(data)))
	header := (*unix.Cmsghdr)(unsafe.Pointer(&b[0]))
	header.SetLen(unix.CmsgLen(len(data)))
	header.Level = int32(level)
	header.Type = int32(kind)
	copy(b[unix.CmsgLen(0):], data)
	return b
}

func TestParseControl(t *testing.T) {
	limit := controlOf(unix.IPPROTO_IPV6, unix.IPV6_HOPLIMIT, []byte{255, 0, 0, 0})
	if binary.NativeEndian.Uint16([]byte{1, 0}) != 1 {
		limit = controlOf(unix.IPPROTO_IPV6, unix.IPV6_HOPLIMIT, []byte{0, 0, 0, 255})
	}
	info := controlOf(unix.IPPROTO_IPV6, unix.IPV6_PKTINFO, append(vrrp.Group6.AsSlice(), 0, 0, 0, 0))
	other := controlOf(unix.SOL_SOCKET, unix.SO_TIMESTAMP, make([]byte, 16))
	var d vrrp.Datagram
	for _, good := range [][]byte{slices.Concat(limit, info), slices.Concat(info, other, limit)} {
		d = vrrp.Datagram{}
		if !parseControl(good, &d) || d.TTL != 255 || d.Destination != vrrp.Group6 {
			t.Errorf("parseControl(%x) = %+v", good, d)
		}
	}
	tests := map[string][]byte{
		"nothing":           nil,
		"no hop limit":      info,
		"no destination":    limit,
		"cut":               slices.Concat(limit, info)[:len(limit)+10],
		"short destination": slices.Concat(limit, controlOf(unix.IPPROTO_IPV6, unix.IPV6_PKTINFO, make([]byte, 12))),
		"hop limit of another kind": slices.Concat(
			controlOf(unix.SOL_SOCKET, unix.IPV6_HOPLIMIT, []byte{255, 0, 0, 0}),
			info,
		),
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
		data := binary.NativeEndian.AppendUint32([]byte{unix.AF_INET6, 128, flags, 0}, index)
		return []netlink.Message{{Header: netlink.Header{Type: kind}, Data: data}}
	}
	cut := reply(unix.RTM_NEWADDR, 0, 7)
	cut[0].Data = cut[0].Data[:6]
	tests := []struct {
		name string
		give []netlink.Message
		want bool
		bad  bool
	}{
		{"permanent", reply(unix.RTM_NEWADDR, unix.IFA_F_PERMANENT, 7), true, false},
		{"being checked", reply(unix.RTM_NEWADDR, unix.IFA_F_TENTATIVE, 7), false, false},
		{"being checked, optimistic", reply(unix.RTM_NEWADDR, unix.IFA_F_TENTATIVE|unix.IFA_F_OPTIMISTIC, 7), true, false},
		{"a duplicate", reply(unix.RTM_NEWADDR, unix.IFA_F_DADFAILED|unix.IFA_F_PERMANENT, 7), false, false},
		{"of another interface", reply(unix.RTM_NEWADDR, 0, 8), false, false},
		{"an error", reply(unix.NLMSG_ERROR, 0, 7), false, true},
		{"of another type", reply(unix.RTM_NEWROUTE, 0, 7), false, true},
		{"cut", cut, false, true},
		{"empty", nil, false, true},
	}
	for _, test := range tests {
		got, err := parseAddressReply(test.give, 7)
		if got.usable != test.want || (err != nil) != test.bad {
			t.Errorf("%s: %v, %v, want %v", test.name, got, err, test.want)
		}
	}
}
