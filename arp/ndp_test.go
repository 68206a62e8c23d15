package arp

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

var (
	vip6   = netip.MustParseAddr("2001:db8::9")
	local6 = netip.MustParseAddr("fe80::9")
)

// asRouter is the argument of advertisement that sets the router flag.
const asRouter = true

// Offsets in an IPv6 packet with a neighbour discovery message.
const (
	lengthAt       = 4 // the length of the message
	lengthLowAt    = 5 // its low octet
	nextHeaderAt   = 6
	hopLimitAt     = 7
	messageAt      = rawip.Header6
	icmpCodeAt     = messageAt + 1
	optionAt       = messageAt + messageLen6
	optionLengthAt = optionAt + 1
)

func octets(t *testing.T, words string) []byte {
	t.Helper()
	b, err := hex.DecodeString(strings.ReplaceAll(words, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The packets are written by hand. Their checksums are the complements of the sums of
// addresses, length, 58 and message.
const (
	literalAdvertisement = "6000 0000 0020 3aff 20010db8000000000000000000000009 ff020000000000000000000000000001" +
		"8800 7914 a0000000 20010db8000000000000000000000009 0201 020000000007"
	literalSolicitation = "6000 0000 0018 3aff 00000000000000000000000000000000 ff0200000000000000000001ff000009" +
		"8700 4cdd 00000000 20010db8000000000000000000000009"
)

func TestNeighbourDiscoveryOctets(t *testing.T) {
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 7}
	tests := []struct {
		name  string
		build func() ([]byte, net.HardwareAddr, error)
		want  string
		to    string
	}{
		{
			name: "unsolicited advertisement, RFC 9568 section 6.4.1: R set, S clear, O set",
			build: func() ([]byte, net.HardwareAddr, error) {
				return advertisement(mac, vip6, asRouter)
			},
			want: literalAdvertisement,
			to:   "33:33:00:00:00:01",
		},
		{
			name: "solicitation, RFC 4862 section 5.4.2: from the unspecified address",
			build: func() ([]byte, net.HardwareAddr, error) {
				return solicitation(nil, netip.Addr{}, vip6)
			},
			want: literalSolicitation,
			to:   "33:33:ff:00:00:09",
		},
	}
	for _, test := range tests {
		got, to, err := test.build()
		want := octets(t, test.want)
		if err != nil || !bytes.Equal(got, want) || to.String() != test.to {
			t.Errorf("%s:\n got % x to %v, %v\nwant % x to %s", test.name, got, to, err, want, test.to)
		}
	}
	for _, bad := range []string{"192.0.2.1", "::ffff:192.0.2.1", "fe80::1%eth0"} {
		_, _, err := advertisement(mac, netip.MustParseAddr(bad), asRouter)
		if !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("advertisement of %s: error %v, want ErrUnsupported", bad, err)
		}
	}
	_, _, err := advertisement(net.HardwareAddr{1, 2, 3, 4, 5, 6, 7, 8}, vip6, asRouter)
	if !errors.Is(err, ErrNoARP) {
		t.Errorf("advertisement at an address of 8 octets: error %v, want ErrNoARP", err)
	}
}

// sign6 corrects the checksum of an ICMPv6 message.
func sign6(packet []byte) {
	message := packet[messageAt:]
	sum := message[checksumAt:flagsAt]
	clear(sum)
	asVersion6 := append([]byte{0x60}, packet[1:]...)
	p, _ := rawip.Parse(asVersion6)
	binary.BigEndian.PutUint16(sum, p.Checksum())
}

// RFC 4861, section 7.1.2: invalid neighbour advertisements.
func TestParseAdvertisement(t *testing.T) {
	good := octets(t, literalAdvertisement)
	from := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	changed := func(i int, v byte) []byte {
		b := bytes.Clone(good)
		b[i] = v
		return b
	}
	signed := func(b []byte) []byte {
		sign6(b)
		return b
	}
	shortened := func(messageLen int) []byte {
		b := bytes.Clone(good[:messageAt+messageLen])
		b[lengthLowAt] = byte(messageLen)
		return signed(b)
	}
	last := len(good) - 1
	tests := []struct {
		name string
		give []byte
		want string // the MAC address; empty if the packet is refused
	}{
		{"as sent", good, "02:00:00:00:00:07"},
		{"padded", append(bytes.Clone(good), 0, 0, 0, 0), "02:00:00:00:00:07"},
		{"no option: the sender's address counts", shortened(messageLen6), "02:00:00:00:00:01"},
		{"another option: the sender's address counts", signed(changed(optionAt, 1)), "02:00:00:00:00:01"},
		{"nothing", nil, ""},
		{"39 octets", good[:39], ""},
		{"version 4", changed(0, 0x45), ""},
		{"UDP", changed(nextHeaderAt, 17), ""},
		{"The IP Hop Limit field has a value of 255", changed(hopLimitAt, 254), ""},
		{"cut", good[:last], ""},
		{"length beyond the end", changed(lengthLowAt, 33), ""},
		{"ICMP Checksum is valid", changed(last, 8), ""},
		{"ICMP Code is 0", signed(changed(icmpCodeAt, 1)), ""},
		{"a solicitation", octets(t, literalSolicitation), ""},
		{"ICMP length is 24 or more octets", shortened(23), ""},
		{"Target Address is not a multicast address", signed(changed(messageAt+targetAt, 0xff)), ""},
		{"All included options have a length that is greater than zero", signed(changed(optionLengthAt, 0)), ""},
		{"option beyond the end", signed(changed(optionLengthAt, 2)), ""},
	}
	for _, test := range tests {
		claim, ok := parseAdvertisement(test.give, from)
		valid := test.want != ""
		if ok != valid {
			t.Errorf("%s: %+v, %v, want %q", test.name, claim, ok, test.want)
		}
		if !ok {
			continue
		}
		if claim.MAC.String() != test.want {
			t.Errorf("%s: MAC %v, want %q", test.name, claim.MAC, test.want)
		}
		if claim.Address != vip6 || !claim.Announced {
			t.Errorf("%s: %+v, want an announcement of %v", test.name, claim, vip6)
		}
	}
	solicited := signed(changed(messageAt+flagsAt, flagSolicited))
	if claim, ok := parseAdvertisement(solicited, from); !ok || claim.Announced {
		t.Errorf("a solicited advertisement: %+v, %v, want a reply", claim, ok)
	}
}

func FuzzParseAdvertisement(f *testing.F) {
	good, _, err := advertisement(net.HardwareAddr{2, 0, 0, 0, 0, 7}, vip6, asRouter)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(good)
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		const icmpHeaderLen = 4 // type, code and checksum
		available := len(data) - rawip.Header6
		if available > icmpHeaderLen { // a random packet almost never has the right checksum
			length := int(binary.BigEndian.Uint16(data[lengthAt:]))
			if length >= icmpHeaderLen && length <= available {
				sign6(data)
			}
		}
		claim, ok := parseAdvertisement(data, net.HardwareAddr{2, 0, 0, 0, 0, 1})
		if !ok {
			return
		}
		unicast := claim.Address.IsValid() && !claim.Address.IsMulticast()
		if len(claim.MAC) != 6 || !unicast {
			t.Errorf("% x is read as %+v", data, claim)
		}
	})
}
