package trace

import (
	"bytes"
	"encoding/hex"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/net/bpf"
)

func unhex(t testing.TB, parts ...string) []byte {
	var all []byte
	for _, part := range parts {
		b, err := hex.DecodeString(part)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, b...)
	}
	return all
}

// The headers from which the tests assemble frames, with two hexadecimal digits for each byte.
const (
	macs      = "020000000002" + "020000000001"
	etherIPv4 = macs + "0800"
	etherIPv6 = macs + "86dd"
	etherARP  = macs + "0806"

	ip4   = "450000280000400040060000c6336407c0000264" // 198.51.100.7 to 192.0.2.100, TCP, 40 bytes
	syn   = "9c400050" + "0000000000000000" + "5002" + "000000000000"
	outer = "4500003c0000400040040000c0000202c000020b" // 192.0.2.2 to 192.0.2.11, IP in IP, 60 bytes
	ip6   = "60000000001406ff" + "20010db8000000000000000000000007" + "20010db8000000000000000000000100"

	outerGRE = "4500004400004000402f0000c0000202c000020b" +
		"80000800" + "00000000" // with a checksum, 68 bytes
	outerGUE = "450000500000400040110000c0000202c000020b" +
		"800017c0003c0000" + "02040000" + "0000000000000000" // with options of 8 bytes, 80 bytes
	outerGRE6 = "6000000000402fff" + "20010db8000000000000000000000002" + "20010db8000000000000000000000011" + "000086dd"
	outerGUE6 = "60000000004811ff" + "20010db8000000000000000000000002" + "20010db8000000000000000000000011" +
		"800017c000480000" + "00290000"
)

func TestParseFrame(t *testing.T) {
	plain := Frame{
		SourceMAC:      "02:00:00:00:00:01",
		DestinationMAC: "02:00:00:00:00:02",
		Protocol:       6,
		Source:         at("198.51.100.7:40000"),
		Destination:    at("192.0.2.100:80"),
		Flags:          "SYN",
		Length:         40,
	}
	inTunnel := func(f Frame, by, from, to string, length int) Frame {
		f.Outer = &Outer{by, addr(from), addr(to)}
		f.Length = length
		return f
	}
	six := plain
	six.Source = at("[2001:db8::7]:40000")
	six.Destination = at("[2001:db8::100]:80")
	six.Length = 60
	tests := []struct {
		name  string
		frame []byte
		want  Frame
	}{
		{
			name:  "IPv4",
			frame: unhex(t, etherIPv4, ip4, syn),
			want:  plain,
		},
		{
			name:  "padded",
			frame: unhex(t, etherIPv4, ip4, syn, "000000000000"),
			want:  plain,
		},
		{
			name:  "IPv6",
			frame: unhex(t, etherIPv6, ip6, syn),
			want:  six,
		},
		{
			name:  "IP in IP",
			frame: unhex(t, etherIPv4, outer, ip4, syn),
			want:  inTunnel(plain, "ipip", "192.0.2.2", "192.0.2.11", 60),
		},
		{
			name:  "GRE",
			frame: unhex(t, etherIPv4, outerGRE, ip4, syn),
			want:  inTunnel(plain, "gre", "192.0.2.2", "192.0.2.11", 68),
		},
		{
			name:  "GUE",
			frame: unhex(t, etherIPv4, outerGUE, ip4, syn),
			want:  inTunnel(plain, "gue", "192.0.2.2", "192.0.2.11", 80),
		},
		{
			name:  "GRE over IPv6",
			frame: unhex(t, etherIPv6, outerGRE6, ip6, syn),
			want:  inTunnel(six, "gre", "2001:db8::2", "2001:db8::11", 104),
		},
		{
			name:  "GUE over IPv6",
			frame: unhex(t, etherIPv6, outerGUE6, ip6, syn),
			want:  inTunnel(six, "gue", "2001:db8::2", "2001:db8::11", 112),
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, ok := parseFrame(tt.frame)
			if d := cmp.Diff(tt.want, got, equate); d != "" || !ok {
				t.Errorf("frame, %v (-want +got):\n%s", ok, d)
			}
		})
	}
	withoutIPPacket := [][]byte{
		nil,
		unhex(t, macs),
		unhex(t, etherARP, ip4, syn),
		unhex(t, etherIPv4, ip4[:20]), // half of the IP header
	}
	for _, b := range withoutIPPacket {
		if f, ok := parseFrame(b); ok {
			t.Errorf("% x is taken for %+v", b, f)
		}
	}
}

// A frame that begins like a tunnel packet but contains no packet is an ordinary frame.
func TestParseFrameWithoutAPacketInIt(t *testing.T) {
	truncatedGRE := outerGRE[:42] // one byte of GRE
	truncatedGUE := outerGUE[:60] // two bytes of GUE
	for _, wrapped := range []string{outer, outerGRE, truncatedGRE, outerGUE, truncatedGUE} {
		frame := unhex(t, etherIPv4, wrapped, ip4[:20]) // with half of the inner IP header
		f, ok := parseFrame(frame)
		if !ok || f.Outer != nil || f.Source.Addr() != addr("192.0.2.2") {
			t.Errorf("frame %+v, %v, want one of the tunnel's ends", f, ok)
		}
	}
}

// A fragment that is not the first has no ports, whatever its bytes say.
func TestALaterFragmentHasNoPorts(t *testing.T) {
	frame := unhex(t, etherIPv4, ip4, syn)
	const fragmentOffsetAt = etherLen + 7 // its low byte
	frame[fragmentOffsetAt] = 1
	f, ok := parseFrame(frame)
	if !ok || f.Source.Port() != 0 || f.Flags != "" {
		t.Errorf("frame %+v, %v, want no ports", f, ok)
	}
}

func FuzzParseFrame(f *testing.F) {
	f.Add(unhex(f, etherIPv4, ip4, syn))
	f.Add(unhex(f, etherIPv4, outer, ip4, syn))
	f.Add(unhex(f, etherIPv6, ip6, syn))
	f.Add(unhex(f, etherIPv4, outerGRE, ip4, syn))
	f.Add(unhex(f, etherIPv6, outerGUE6, ip6, syn))
	f.Fuzz(func(t *testing.T, b []byte) {
		frame, ok := parseFrame(b)
		hasAddresses := frame.Source.IsValid() && frame.Destination.IsValid()
		if ok && !hasAddresses {
			t.Errorf("frame %+v", frame)
		}
	})
}

func TestWatchBelongs(t *testing.T) {
	w := Watch{
		Client:   at("198.51.100.7:0"),
		Ends:     []netip.AddrPort{at("192.0.2.100:80"), at("192.0.2.11:8080")},
		Protocol: 6,
	}
	frame := func(from, to string) Frame {
		return Frame{Protocol: 6, Source: at(from), Destination: at(to)}
	}
	tests := []struct {
		frame Frame
		want  bool
	}{
		{frame("198.51.100.7:40000", "192.0.2.100:80"), true},
		{frame("198.51.100.7:40000", "192.0.2.11:8080"), true},
		{frame("192.0.2.11:8080", "198.51.100.7:40000"), true},
		{frame("198.51.100.8:40000", "192.0.2.100:80"), false},
		{frame("198.51.100.7:40000", "192.0.2.100:81"), false},
		{Frame{Protocol: 17, Source: at("198.51.100.7:40000"), Destination: at("192.0.2.100:80")}, false},
	}
	for _, tt := range tests {
		if got := w.belongs(tt.frame); got != tt.want {
			t.Errorf("%s -> %s belongs = %v, want %v", tt.frame.Source, tt.frame.Destination, got, tt.want)
		}
	}
	w.Client = at("198.51.100.7:40001")
	if w.belongs(frame("198.51.100.7:40000", "192.0.2.100:80")) {
		t.Error("another port of the client belongs")
	}
}

func TestAddressFilter(t *testing.T) {
	to := func(frame []byte, client string) []byte { // the same frame, to the client
		const sourceAt = etherLen + 12
		const destinationAt = etherLen + 16
		b := bytes.Clone(frame)
		copy(b[destinationAt:], addr(client).AsSlice())
		copy(b[sourceAt:], []byte{10, 0, 0, 1})
		return b
	}
	four := unhex(t, etherIPv4, ip4, syn)
	six := unhex(t, etherIPv6, ip6, syn)
	tunnel := unhex(t, etherIPv4, outer, ip4, syn)
	notGUE := outerGUE[:56] + "4204" + outerGUE[60:] // the UDP payload begins with a different version
	tests := []struct {
		name, client string
		frame        []byte
		want         bool
	}{
		{"source", "198.51.100.7", four, true},
		{"destination", "192.0.2.100", four, true},
		{"destination alone", "198.51.100.7", to(four, "198.51.100.7"), true},
		{"neither", "198.51.100.8", four, false},
		{"tunnel", "198.51.100.9", tunnel, true},
		{"tunnel of the other family", "2001:db8::7", tunnel, true},
		{"GRE", "198.51.100.9", unhex(t, etherIPv4, outerGRE, ip4, syn), true},
		{"GRE over IPv6", "198.51.100.9", unhex(t, etherIPv6, outerGRE6, ip6, syn), true},
		{"GUE", "198.51.100.9", unhex(t, etherIPv4, outerGUE, ip4, syn), true},
		{"GUE over IPv6", "198.51.100.9", unhex(t, etherIPv6, outerGUE6, ip6, syn), true},
		{"another datagram", "198.51.100.9", unhex(t, etherIPv4, notGUE, ip4, syn), false},
		{"IPv6 source", "2001:db8::7", six, true},
		{"IPv6 destination", "2001:db8::100", six, true},
		{"IPv6 that differs in the last word", "2001:db8::8", six, false},
		{"IPv6 that differs in the first word", "2001:db9::7", six, false},
		{"IPv4 where IPv6 is wanted", "2001:db8::7", four, false},
		{"IPv6 where IPv4 is wanted", "198.51.100.7", six, false},
		{"ARP", "198.51.100.7", unhex(t, etherARP, ip4, syn), false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			program := addressFilter(addr(tt.client))
			vm, err := bpf.NewVM(program)
			if err != nil {
				t.Fatal(err)
			}
			n, err := vm.Run(tt.frame)
			passes := n > 0
			if err != nil || passes != tt.want {
				t.Errorf("filter takes %d bytes, %v, want it to pass: %v", n, err, tt.want)
			}
		})
	}
}
