package realserver

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// hasIPIP reports whether this kernel has the tunnel.
func hasIPIP(t *testing.T) bool {
	t.Helper()
	const device = netif.DeviceIPIP
	before, err := new(netif.RealServer).ReadTunnel(t.Context(), device)
	if err != nil {
		t.Fatal(err)
	}
	err = new(netif.RealServer).EnsureTunnel(t.Context(), device, 0)
	if errors.Is(err, errors.ErrUnsupported) {
		return false
	}
	if err == nil {
		err = new(netif.RealServer).RestoreTunnel(t.Context(), before)
	}
	if err != nil {
		t.Fatal(err)
	}
	return true
}

func TestKernelTUNHidesVIPAndIsUndone(t *testing.T) {
	testenv.Root(t)
	testenv.Kernel(t, "ipvs", "ipip", hasIPIP(t))
	// GUE is in UDP without a checksum. GUE and GRE have the protocol of the inner packet.
	gue := func(inside byte) []byte {
		return []byte{
			0x30, 0x39, 0x17, 0xc0, // UDP from port 12345 to 6080
			0, 0, 0, 0, // the length, which expectTunnelled sets, and the checksum
			0, inside, 0, 0, // the header of GUE
		}
	}
	gre4 := []byte{0, 0, 0x08, 0}
	gre6 := []byte{0, 0, 0x86, 0xdd}
	tests := []struct {
		kind, listen string
		over6        bool
		device       string
		protocol     string // that carries it
		header       []byte
	}{
		{"ipip", "192.0.2.100:80", false, "tunl0", "ip4:4", nil},
		{"gue", "192.0.2.100:80", false, "tunl0", "ip4:17", gue(protocolIPv4)},
		{"gre", "192.0.2.100:80", false, "gre0", "ip4:47", gre4},
		{"ipip", "[2001:db8::100]:80", false, "sit0", "ip4:41", nil},
		{"gue", "[2001:db8::100]:80", false, "sit0", "ip4:17", gue(protocolIPv6)},
		{"gre", "[2001:db8::100]:80", false, "gre0", "ip4:47", gre6},
		{"ipip", "[2001:db8::100]:80", true, "ip6tnl0", "ip6:41", nil},
		{"gue", "[2001:db8::100]:80", true, "ip6tnl0", "ip6:17", gue(protocolIPv6)},
		{"gre", "[2001:db8::100]:80", true, "ip6gre0", "ip6:47", gre6},
		{"ipip", "192.0.2.100:80", true, "ip6tnl0", "ip6:4", nil},
		{"gre", "192.0.2.100:80", true, "ip6gre0", "ip6:47", gre4},
	}
	for i, tt := range tests {
		t.Run(tt.kind+" of "+tt.listen+" by "+tt.protocol, func(t *testing.T) {
			if i > 0 {
				testenv.Long(t)
			}
			far := segment6(t)
			wanted := tunnelled("web", tt.listen, tt.kind, noPort)
			if tt.kind == "gue" {
				wanted.Tunnel.Port = 6080
			}
			if tt.over6 {
				wanted = over6(wanted)
			}
			r, state := runnerOnHost(t, wanted)
			loadTunnel(t, tt.device)
			sysctls := setUnusualSysctls(t, map[string]string{
				"all/arp_ignore":         "0",
				"all/arp_announce":       "1",
				"eth0/arp_ignore":        "0",
				"eth0/arp_announce":      "0",
				"all/rp_filter":          "1",
				tt.device + "/rp_filter": "1",
			})
			held := addresses(t)
			tunnel := readTunnel(t, tt.device)
			asker := startARPAsker(t, far, vip, serverAddr)
			if err := r.Apply(t.Context(), state); err != nil {
				t.Fatal(err)
			}
			asker.expectSilence("after apply")
			expectAllOK(t, r, state)
			if err := r.Apply(t.Context(), state); err != nil {
				t.Fatal(err)
			}
			expectTunnelled(t, far, wanted.Listen.Addr(), tt.protocol, tt.header)
			asker.expectSilence("after a request through the tunnel")
			if n := countAnswers(t, far, vip6); n != 0 {
				t.Errorf("%d answers to solicitations for the VIP, want none", n)
			}
			if err := r.Remove(t.Context()); err != nil {
				t.Fatal(err)
			}
			asker.expectSilence("after remove")
			if d := cmp.Diff(sysctls, confSysctls(t)); d != "" {
				t.Errorf("sysctls after remove (-before +after):\n%s", d)
			}
			if d := cmp.Diff(held, addresses(t), equateNetip); d != "" {
				t.Errorf("addresses after remove (-before +after):\n%s", d)
			}
			if got := readTunnel(t, tt.device); got != tunnel {
				t.Errorf("%s after remove = %+v, want %+v", tt.device, got, tunnel)
			}
			ports, err := new(netif.RealServer).GUEPorts(t.Context())
			if err != nil || len(ports) != 0 {
				t.Errorf("after remove GUE is received at %v, %v", ports, err)
			}
		})
	}
}

// loadTunnel loads the modules for GUE and the device, because a module can add the device and its
// sysctls.
func loadTunnel(t *testing.T, device string) {
	t.Helper()
	testenv.GUE(t)
	before := readTunnel(t, device)
	if err := new(netif.RealServer).EnsureTunnel(t.Context(), device, 0); err != nil {
		t.Fatal(err)
	}
	if err := new(netif.RealServer).RestoreTunnel(t.Context(), before); err != nil {
		t.Fatal(err)
	}
	if err := netif.WriteSysctl("net/ipv6/conf/"+device+"/disable_ipv6", "0"); err != nil {
		t.Fatal(err)
	}
}

func readTunnel(t *testing.T, name string) netif.Tunnel {
	t.Helper()
	tunnel, err := new(netif.RealServer).ReadTunnel(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	return tunnel
}

// expectTunnelled sends an encapsulated datagram for a VIP, like a director. The route to the client
// uses eth0, not the tunnel, so a strict rp_filter would drop the datagram.
func expectTunnelled(t *testing.T, far *testenv.Netns, vip netip.Addr, protocol string, header []byte) {
	t.Helper()
	service, err := net.ListenUDP("udp", udpAddr(vip, 80))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = service.Close() }()
	const request = "through the tunnel"
	client := askerAddr
	server := serverAddr
	if vip.Is6() {
		client = asker6
	}
	if strings.HasPrefix(protocol, "ip6") {
		server = server6
	}
	inner := datagram(client, vip, 80, request)
	outer := slices.Concat(header, inner)
	overUDP := strings.HasSuffix(protocol, ":17")
	if overUDP {
		const lengthLowByteAt = 5 // in the header of UDP
		outer[lengthLowByteAt] = byte(len(outer))
	}
	far.Do(t, func() {
		var raw net.Conn
		raw, err = net.Dial(protocol, server.String())
		if err == nil {
			_, err = raw.Write(outer)
			_ = raw.Close()
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	deadline := time.Now().Add(testenv.Patience)
	if err := service.SetReadDeadline(deadline); err != nil {
		t.Fatal(err)
	}
	buffer := make([]byte, 100)
	n, from, err := service.ReadFromUDPAddrPort(buffer)
	if err != nil {
		t.Fatalf("the request through the tunnel does not arrive: %v", err)
	}
	got := string(buffer[:n])
	sender := from.Addr().Unmap()
	if got != request || sender != client {
		t.Errorf("arrived: %q from %s, want %q from %s", got, from, request, client)
	}
}

// datagram returns an IP packet with a UDP datagram.
func datagram(from, to netip.Addr, port byte, text string) []byte {
	const udpHeaderLength, udpChecksumAt, ipChecksumAt = 8, 6, 10
	const ttl = 64
	length := byte(udpHeaderLength + len(text))
	udp := []byte{
		0x30, 0x39, 0, port, // from port 12345
		0, length, 0, 0, // the length and the checksum
	}
	udp = append(udp, text...)
	if to.Is4() {
		head := []byte{
			0x45, 0, 0, rawip.Header4 + length, // version 4 with a header of five words, and the length
			0, 0, 0, 0, // no fragment
			ttl, rawip.UDP, 0, 0, // ends with the checksum
		}
		head = slices.Concat(head, from.AsSlice(), to.AsSlice())
		binary.BigEndian.PutUint16(head[ipChecksumAt:], rawip.Checksum(head))
		return append(head, udp...) // without a checksum of UDP
	}
	ip := rawip.Packet{Source: from, Destination: to, Protocol: rawip.UDP, TTL: ttl, Payload: udp}
	binary.BigEndian.PutUint16(ip.Payload[udpChecksumAt:], ip.Checksum())
	return ip.Encode()
}
