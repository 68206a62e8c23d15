package rawip

import (
	"encoding/hex"
	"net/netip"
	"reflect"
	"testing"
)

func TestPacket(t *testing.T) {
	tests := map[string]struct {
		packet Packet
		want   string // the header
	}{
		"IPv4": {
			Packet{
				Source:      netip.MustParseAddr("198.51.100.1"),
				Destination: netip.MustParseAddr("224.0.0.18"),
				Protocol:    112,
				TTL:         255,
				Class:       0xc0,
				Payload:     []byte{1, 2, 3},
				Length:      23,
			},
			"45c0001700004000ff70706f" + "c6336401" + "e0000012",
		},
		"IPv4 with an ID": {
			Packet{
				Source:      netip.MustParseAddr("198.51.100.1"),
				Destination: netip.MustParseAddr("224.0.0.18"),
				Protocol:    112,
				TTL:         255,
				Class:       0xc0,
				ID:          0x4000,
				Payload:     []byte{1, 2, 3},
				Length:      23,
			},
			"45c0001740000000ff70706f" + "c6336401" + "e0000012",
		},
		"IPv6": {
			Packet{
				Source:      netip.MustParseAddr("fe80::1"),
				Destination: netip.MustParseAddr("ff02::12"),
				Protocol:    112,
				TTL:         255,
				Class:       0xc0,
				ID:          7,
				Payload:     []byte{1, 2, 3},
				Length:      43,
			},
			"6c000007000370ff" + "fe800000000000000000000000000001" + "ff020000000000000000000000000012",
		},
	}
	for name, tt := range tests {
		b := tt.packet.Encode()
		if got := hex.EncodeToString(b); got != tt.want+"010203" {
			t.Errorf("%s: encoded as %s, want %s010203", name, got, tt.want)
		}
		padded := append(b, 0, 0)
		got, ok := Parse(padded)
		if !ok || !reflect.DeepEqual(got, tt.packet) {
			t.Errorf("%s: read as %+v, %v", name, got, ok)
		}
		cut := b[:len(b)-1]
		got, ok = Parse(cut)
		if !ok || len(got.Payload) != 2 || got.Length != len(b) {
			t.Errorf("%s: cut, it is read as %+v, %v, want a payload of 2 octets", name, got, ok)
		}
		headerLength := len(b) - len(tt.packet.Payload)
		for n := range headerLength {
			if _, ok := Parse(b[:n]); ok {
				t.Errorf("%s: %d octets are taken for a packet", name, n)
			}
		}
	}
}

func TestALaterFragmentHasNoPayload(t *testing.T) {
	whole := Packet{Source: netip.IPv4Unspecified(), Destination: netip.IPv4Unspecified(), Payload: []byte{1, 2}}
	b := whole.Encode()
	b[7] = 1 // the lower octet of the fragment's offset
	if p, ok := Parse(b); !ok || p.Payload != nil {
		t.Errorf("read as %+v, %v", p, ok)
	}
}

// The example of RFC 1071, section 3, and an odd last octet.
func TestChecksum(t *testing.T) {
	got := Checksum([]byte{0x00, 0x01, 0xf2, 0x03}, []byte{0xf4, 0xf5, 0xf6, 0xf7})
	if got != ^uint16(0xddf2) {
		t.Errorf("checksum %#x", got)
	}
	if got := Checksum([]byte{0x12}); got != ^uint16(0x1200) {
		t.Errorf("checksum of one octet %#x", got)
	}
}
