package wire

import (
	"encoding/binary"
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/vrrp"
)

var (
	begin = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	vip   = netip.MustParseAddr("192.0.2.100")
	vip6  = netip.MustParseAddr("2001:db8::100")
	lvs1  = netip.MustParseAddr("192.0.2.1")
	lvs2  = netip.MustParseAddr("192.0.2.2")
	mac1  = [6]byte{2, 0, 0, 0, 0, 1}
	mac2  = [6]byte{2, 0, 0, 0, 0, 2}
)

// The values of the argument ours of handlePacket.
const (
	outgoing = true
	incoming = false
)

// segment returns a segment that lvs2 observes.
func segment(name string) Segment {
	return Segment{
		Interface: name,
		Node:      "lvs2",
		Nodes:     map[netip.Addr]string{lvs1: "lvs1"},
		Routers:   map[Router]string{{VRID: 51}: "edge"},
		Addresses: map[netip.Addr]bool{vip: true, vip6: true},
	}
}

// advert returns an IPv4 packet with an advert of VRID 51.
func advert(t *testing.T, source netip.Addr, priority uint8) []byte {
	t.Helper()
	group := netip.MustParseAddr("224.0.0.18")
	packet := &vrrp.Packet{
		VRID:      51,
		Priority:  priority,
		Interval:  100 * time.Millisecond,
		Addresses: []netip.Addr{vip},
	}
	body, err := packet.Append(nil, source, group)
	if err != nil {
		t.Fatal(err)
	}
	const headerLength = 20
	totalLength := headerLength + len(body)
	b := make([]byte, headerLength, totalLength)
	b[0] = 0x45 // version and header length
	b[8] = 255  // TTL
	b[9] = vrrp.Protocol
	binary.BigEndian.PutUint16(b[2:], uint16(totalLength))
	copy(b[12:], source.AsSlice())
	copy(b[16:], group.AsSlice())
	return append(b, body...)
}

// gratuitous returns an ARP request of an address for itself.
func gratuitous(mac [6]byte, address netip.Addr) []byte {
	b := make([]byte, 28)
	copy(b, []byte{0, 1, 8, 0, 6, 4, 0, 1}) // Ethernet, IPv4, the lengths of their addresses, request
	copy(b[8:], mac[:])                     // sender
	copy(b[14:], address.AsSlice())         // sender
	copy(b[24:], address.AsSlice())         // target
	return b
}

func TestAnnouncementBeforeTheFirstAdvertNamesItsNode(t *testing.T) {
	r := newRecorder(segment("eth0"))
	stranger := [6]byte{2, 0, 0, 0, 0, 99}
	r.handlePacket(begin, rawip.EtherARP, mac1, incoming, gratuitous(mac1, vip))
	r.handlePacket(begin, rawip.EtherARP, stranger, incoming, gratuitous(stranger, vip))
	r.handlePacket(begin, rawip.EtherIPv4, mac1, incoming, advert(t, lvs1, 150))
	if first, second := r.moments[0].Node, r.moments[1].Node; first != "lvs1" || second != "02:00:00:00:00:63" {
		t.Errorf("announced by %s and %s, want lvs1 and the stranger's MAC address", first, second)
	}
}

func TestEarRecordsTakeover(t *testing.T) {
	r := newRecorder(segment("eth0"))
	at := func(ms int) time.Time { return begin.Add(time.Duration(ms) * time.Millisecond) }
	r.handlePacket(at(0), rawip.EtherIPv4, mac1, incoming, advert(t, lvs1, 150))
	r.handlePacket(at(100), rawip.EtherIPv4, mac1, incoming, advert(t, lvs1, 0))
	r.handlePacket(at(101), rawip.EtherIPv4, mac2, outgoing, advert(t, lvs2, 100))
	r.handlePacket(at(102), rawip.EtherARP, mac2, outgoing, gratuitous(mac2, vip))
	r.handlePacket(at(103), rawip.EtherARP, mac2, outgoing, gratuitous(mac2, lvs2)) // not a virtual address
	r.handlePacket(at(500), rawip.EtherIPv4, mac1, incoming, advert(t, lvs1, 150))
	r.handlePacket(at(501), rawip.EtherARP, mac1, incoming, gratuitous(mac1, vip))
	r.handlePacket(at(600), rawip.EtherIPv4, mac2, outgoing, advert(t, lvs2, 200))
	want := []report.Moment{
		{At: at(0), Node: "lvs1", Kind: report.Advert},
		{At: at(0), Node: "lvs1", Kind: report.Role, To: "master"},
		{At: at(100), Node: "lvs1", Kind: report.Advert},
		{At: at(101), Node: "lvs2", Kind: report.Advert},
		{At: at(101), Node: "lvs1", Kind: report.Role, To: "not master"},
		{At: at(102), Node: "lvs2", Kind: report.Announcement},
		{At: at(500), Node: "lvs1", Kind: report.Advert},
		{At: at(500), Node: "lvs1", Kind: report.Role, To: "master"},
		{At: at(500), Node: "lvs2", Kind: report.Role, To: "not master"},
		{At: at(501), Node: "lvs1", Kind: report.Announcement},
		{At: at(600), Node: "lvs2", Kind: report.Advert},
		{At: at(600), Node: "lvs2", Kind: report.Role, To: "master"},
		{At: at(600), Node: "lvs1", Kind: report.Role, To: "not master"},
	}
	if len(r.moments) != len(want) {
		t.Fatalf("heard %+v, want %d moments", r.moments, len(want))
	}
	for i, m := range r.moments {
		m.Subject, m.Text = "", "" // not compared
		if m != want[i] {
			t.Errorf("moment %d is %+v, want %+v", i, m, want[i])
		}
	}
}

func TestEarRecordsIPv6Announcement(t *testing.T) {
	r := newRecorder(segment("eth0"))
	b := make([]byte, 72)
	b[0] = 0x60 // version
	b[5] = 24   // payload length
	b[6] = rawip.ICMPv6
	b[40] = typeNeighbourAdvert
	b[44] = 0xa0 // router, override
	copy(b[48:], vip6.AsSlice())
	r.handlePacket(begin, rawip.EtherIPv6, mac1, incoming, b)
	b[44] |= 0x40 // a solicited answer
	r.handlePacket(begin, rawip.EtherIPv6, mac1, incoming, b)
	if len(r.moments) != 1 {
		t.Fatalf("heard %+v, want one moment", r.moments)
	}
	m := r.moments[0]
	if m.Kind != report.Announcement || m.Node != "02:00:00:00:00:01" {
		t.Errorf("heard %+v, want an announcement by a MAC address", m)
	}
}

func FuzzHear(f *testing.F) {
	f.Add(uint16(rawip.EtherARP), gratuitous(mac1, vip))
	truncated := make([]byte, 21)
	truncated[0] = 0x4f // IPv4, with a header that is longer than the packet
	truncated[9] = vrrp.Protocol
	f.Add(uint16(rawip.EtherIPv4), truncated)
	f.Add(uint16(rawip.EtherIPv6), make([]byte, 48))
	f.Fuzz(func(_ *testing.T, protocol uint16, b []byte) {
		r := newRecorder(segment("eth0"))
		r.handlePacket(begin, protocol, mac1, incoming, b)
	})
}
