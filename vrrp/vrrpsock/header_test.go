package vrrpsock

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/vrrp"
)

// An IPv4 packet of protocol 112 with router alert option, TTL 254, two octets of
// payload and one of padding.
var withOption = []byte{
	0x46, 0xc0, 0, 26, 0x12, 0x34, 0x40, 0, 254, 112, 0xff, 0xff,
	198, 51, 100, 1, 224, 0, 0, 18,
	0x94, 4, 0, 0,
	0x31, 51,
	0,
}

// Offsets in an IPv4 header.
const (
	versionAndLengthAt = 0
	totalLengthLowAt   = 3 // the low octet
	protocolAt         = 9
)

func TestParseHeader(t *testing.T) {
	var d vrrp.Datagram
	if !parseHeader(withOption, &d) {
		t.Fatal("a good packet is refused")
	}
	rightAddresses := d.Source == netip.MustParseAddr("198.51.100.1") && d.Destination == vrrp.Group
	rightPayload := bytes.Equal(d.Payload, []byte{0x31, 51})
	if d.TTL != 254 || !rightAddresses || !rightPayload {
		t.Errorf("parseHeader = %+v", d)
	}
	setOctet := func(i int, v byte) func([]byte) []byte {
		return func(b []byte) []byte {
			b[i] = v
			return b
		}
	}
	tests := map[string]func([]byte) []byte{
		"nothing":                 func([]byte) []byte { return nil },
		"19 octets":               func(b []byte) []byte { return b[:19] },
		"version 6":               setOctet(versionAndLengthAt, 0x66),
		"protocol 17":             setOctet(protocolAt, 17),
		"header of 16 octets":     setOctet(versionAndLengthAt, 0x44),
		"header beyond the total": setOctet(versionAndLengthAt, 0x47),
		"total beyond the end":    setOctet(totalLengthLowAt, 28),
	}
	for name, change := range tests {
		bad := change(slices.Clone(withOption))
		if parseHeader(bad, &d) {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestParseHeaderWithoutPayload(t *testing.T) {
	b := slices.Clone(withOption)
	b[totalLengthLowAt] = 24
	var d vrrp.Datagram
	ok := parseHeader(b, &d)
	if !ok || len(d.Payload) != 0 {
		t.Errorf("payload = %x, want an accepted packet with none", d.Payload)
	}
}

func FuzzParseHeader(f *testing.F) {
	f.Add(withOption)
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		var d vrrp.Datagram
		if !parseHeader(b, &d) {
			return
		}
		fits := len(d.Payload)+rawip.Header4 <= len(b)
		oneFamily := d.Source.Is4() == d.Destination.Is4()
		if !fits || !oneFamily {
			t.Errorf("parseHeader(%x) = %+v", b, d)
		}
	})
}
