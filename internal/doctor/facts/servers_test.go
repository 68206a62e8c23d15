package facts

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestServersHaveNames(t *testing.T) {
	listener, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	comm, err := os.ReadFile("/proc/self/comm")
	if err != nil {
		t.Fatal(err)
	}
	servers, err := Servers()
	if err != nil {
		t.Fatal(err)
	}
	want := Server{
		Program: strings.TrimSpace(string(comm)),
		At:      netip.MustParseAddrPort(listener.Addr().String()),
	}
	if !slices.Contains(servers, want) {
		t.Errorf("servers %v, want %v", servers, want)
	}
}

func TestUDPServersAreListedSeparately(t *testing.T) {
	conn, err := net.ListenPacket("udp4", "127.0.0.77:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	isOurs := func(s Server) bool { return s.At.String() == conn.LocalAddr().String() && s.Program != "" }
	if servers, err := UDPServers(); err != nil || !slices.ContainsFunc(servers, isOurs) {
		t.Errorf("UDP servers %v (%v), want a named one at %s", servers, err, conn.LocalAddr())
	}
	if servers, err := Servers(); err != nil || slices.ContainsFunc(servers, isOurs) {
		t.Errorf("TCP servers %v (%v), want none at %s", servers, err, conn.LocalAddr())
	}
}

func TestServerAcceptsAtItsAddresses(t *testing.T) {
	loopback := netip.MustParseAddr("127.0.0.1")
	vip := netip.MustParseAddr("192.0.2.100")
	six := netip.MustParseAddr("2001:db8::100")
	tests := map[string][]netip.Addr{
		"0.0.0.0:80":     {loopback, vip},
		"[::]:80":        {loopback, vip, six},
		"192.0.2.100:80": {vip},
		"127.0.0.1:80":   {loopback},
	}
	for at, want := range tests {
		s := Server{At: netip.MustParseAddrPort(at)}
		for _, a := range []netip.Addr{loopback, vip, six} {
			wantAccepted := slices.Contains(want, a)
			if got := s.Accepts(a); got != wantAccepted {
				t.Errorf("%s accepts connections to %s: %v", at, a, got)
			}
		}
	}
}
