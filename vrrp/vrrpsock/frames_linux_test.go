package vrrpsock_test

import (
	"bytes"
	"encoding/binary"
	"net"
	"os"
	"slices"
	"testing"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrpsock"
)

// Offsets in an Ethernet frame.
const (
	etherTypeAt = 12
	ipAt        = 14
)

// Offsets in an IPv4 header (RFC 791).
const (
	ipVersionAt     = 0 // the lower four bits are the length of the header, in words of 4 octets
	ipTOSAt         = 1
	ipLengthAt      = 2
	ipIDAt          = 4
	ipFragmentAt    = 6 // the flags and the offset
	ipTTLAt         = 8
	ipProtocolAt    = 9
	ipChecksumAt    = 10
	ipSourceAt      = 12
	ipDestinationAt = 16
	ipHeaderLen     = 20 // without options
)

// frame returns an Ethernet frame with an IPv4 advert. The function change may modify the packet, or be nil.
func frame(tb testing.TB, vrid uint8, change func(ip []byte)) []byte {
	tb.Helper()
	m := message(tb, alpha, vrid)
	totalLength := byte(ipHeaderLen + len(m))
	ip := []byte{
		0x45, 0xc0, 0, totalLength, // version and header length, TOS, total length
		0, 0, 0, 0, // identification, fragment
		255, vrrp.Protocol, 0, 0, // TTL, protocol, checksum
	}
	ip = slices.Concat(ip, alpha.AsSlice(), vrrp.Group.AsSlice(), m)
	if change != nil {
		change(ip)
	}
	setHeaderChecksum(ip)
	groupMAC := []byte{0x01, 0, 0x5e, 0, 0, 0x12}
	senderMAC := []byte{0x02, 0, 0, 0, 0, 0x99}
	etherType := []byte{0x08, 0}
	return slices.Concat(groupMAC, senderMAC, etherType, ip)
}

// setHeaderChecksum corrects the checksum of an IPv4 header.
func setHeaderChecksum(ip []byte) {
	headerLen := 4 * int(ip[ipVersionAt]&0xf)
	binary.BigEndian.PutUint16(ip[ipChecksumAt:], 0)
	sum := rawip.Checksum(ip[:headerLen])
	binary.BigEndian.PutUint16(ip[ipChecksumAt:], sum)
}

// inject sends a frame unchanged from a host's eth0.
func (h *host) inject(b []byte) {
	h.Helper()
	h.ns.Do(h.TB, func() {
		eth0, err := net.InterfaceByName("eth0")
		h.must(err)
		conn, err := packet.Listen(eth0, packet.Raw, unix.ETH_P_IP, nil)
		h.must(err)
		if err == nil {
			destinationMAC := b[:6]
			_, err = conn.WriteTo(b, &packet.Addr{HardwareAddr: destinationMAC})
			h.must(err)
			conn.Close()
		}
	})
}

// The kernel filters out fragments, frames of a VLAN, to another host's MAC address or
// another group, packets of other protocols, and those with an invalid IPv4 header.
func TestForeignPacketsAreFilteredOut(t *testing.T) {
	s := newSegment(t)
	a := s.addHost("a", alpha)
	b := s.addHost("b", beta)
	to := b.mustOpen()
	b.withEth0(func(eth0 netlink.Link) {
		s.must(netlink.SetPromiscOn(eth0))
	})
	toOtherHost := frame(t, 6, nil)
	copy(toOtherHost, []byte{2, 0, 0, 0, 0, 0x77})
	vlanTag := []byte{0x81, 0, 0, 9}
	tagged := slices.Insert(frame(t, 7, nil), etherTypeAt, vlanTag...)
	wrongSum := frame(t, 8, nil)
	wrongSum[ipAt+ipChecksumAt+1]++
	const moreFragments = 0x20
	foreign := map[string][]byte{
		"first fragment": frame(t, 1, func(ip []byte) { ip[ipFragmentAt] = moreFragments }),
		"last fragment": frame(t, 2, func(ip []byte) {
			binary.BigEndian.PutUint16(ip[ipIDAt:], 9)
			binary.BigEndian.PutUint16(ip[ipFragmentAt:], 1)
		}),
		"UDP": frame(t, 3, func(ip []byte) { ip[ipProtocolAt] = unix.IPPROTO_UDP }),
		"another group": frame(t, 4, func(ip []byte) {
			copy(ip[ipDestinationAt:], []byte{224, 0, 0, 5})
		}),
		"IPv4 length": frame(t, 5, func(ip []byte) {
			binary.BigEndian.PutUint16(ip[ipLengthAt:], 200)
		}),
		"another host's MAC": toOtherHost,
		"a VLAN":             tagged,
		"header checksum":    wrongSum,
	}
	for name, f := range foreign {
		t.Log(name)
		a.inject(f)
	}
	a.inject(frame(t, 99, nil))
	got := receive(t, to)
	if len(got) != 1 || got[0].Payload[vridAt] != 99 {
		for _, d := range got {
			t.Errorf("received VRID %d", d.Payload[vridAt])
		}
	}
}

// Fields that RFC 9568, 7.1, does not mention are not checked: source MAC address, TOS, DF
// and identification. IP options are skipped, and padding is removed.
func TestOddHeadersAndPaddingDoNotMatter(t *testing.T) {
	s := newSegment(t)
	a := s.addHost("a", alpha)
	b := s.addHost("b", beta)
	to := b.mustOpen()
	odd := frame(t, 51, func(ip []byte) {
		ip[ipTOSAt] = 0
		binary.BigEndian.PutUint16(ip[ipIDAt:], 0xbeef)
		ip[ipFragmentAt] = 0x40 // don't fragment
	})
	routerAlert := []byte{0x94, 4, 0, 0}
	withOptions := slices.Insert(frame(t, 51, nil), ipAt+ipHeaderLen, routerAlert...)
	ip := withOptions[ipAt:]
	ip[ipVersionAt] = 0x46 // a header of 6 words
	binary.BigEndian.PutUint16(ip[ipLengthAt:], uint16(len(ip)))
	setHeaderChecksum(ip)
	padding := make([]byte, 30)
	tests := map[string][]byte{
		"odd header": odd,
		"padding":    append(frame(t, 51, nil), padding...),
		"options":    withOptions,
	}
	for name, f := range tests {
		a.inject(f)
		var p vrrp.Packet
		for _, d := range receive(t, to) {
			if reason := p.Parse(&d); reason != vrrp.Accepted || d.Source != alpha {
				t.Errorf("%s: %v, payload %x", name, reason, d.Payload)
			}
		}
	}
}

// The groups are joined while a port is open, whatever the state, so that switches
// that listen to IGMP and MLD pass adverts on. RFC 9568, 7.2: "Send the VRRP packet to the
// VRRP IPvX multicast group".
func TestGroupsAreJoined(t *testing.T) {
	h := newSegment(t).addHost("a", alpha, alpha6)
	joined := func() (four, six bool) {
		h.ns.Do(t, func() {
			text, err := os.ReadFile("/proc/thread-self/net/igmp")
			h.must(err)
			four = bytes.Contains(text, []byte("120000E0")) // 224.0.0.18, last octet first
			text, err = os.ReadFile("/proc/thread-self/net/igmp6")
			h.must(err)
			six = bytes.Contains(text, []byte("ff020000000000000000000000000012"))
		})
		return four, six
	}
	if four, six := joined(); four || six {
		t.Error("joined before a port is open")
	}
	h.mustOpen()
	h.mustOpen6()
	if four, six := joined(); !four || !six {
		t.Errorf("IPv4 joined: %v, IPv6: %v, want both", four, six)
	}
}

func TestFramesStayInTheNamespaceOfTheirPort(t *testing.T) {
	s := newSegment(t)
	a := s.addHost("a", alpha)
	to := s.addHost("b", beta).mustOpen()
	elsewhere := newSegment(t).addHost("c", alpha)
	var from vrrp.Port
	var err error
	a.ns.Do(t, func() { from, err = vrrpsock.Network{}.Open("eth0") })
	testenv.Must(t, err)
	defer from.Close()

	advert := vrrp.Outgoing{Via: "eth0", Message: message(t, alpha, 51)}
	elsewhere.ns.Do(t, func() { _, err = from.SendTo(alpha, []vrrp.Outgoing{advert}) })
	testenv.Must(t, err)
	if got := receive(t, to); len(got) != 1 {
		t.Errorf("the neighbour of the port has received %d adverts, want 1", len(got))
	}
}
