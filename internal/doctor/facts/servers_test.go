package facts

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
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

// fakeProcess returns a /proc/PID directory whose descriptors are sockets with the inodes first and up.
func fakeProcess(t *testing.T, name string, first, count int) string {
	folder := t.TempDir()
	testenv.Must(t, os.WriteFile(folder+"/comm", []byte(name+"\n"), 0o644))
	testenv.Must(t, os.Mkdir(folder+"/fd", 0o755))
	for i := range count {
		testenv.Must(t, os.Symlink(fmt.Sprintf("socket:[%d]", first+i), fmt.Sprintf("%s/fd/%d", folder, i)))
	}
	return folder
}

func TestSocketOwners(t *testing.T) {
	const many = 3 * firstDescriptors
	folders := []string{fakeProcess(t, "systemd", 1, 2), fakeProcess(t, "sshd", 2, 1), fakeProcess(t, "envoy", 10, many)}
	sockets := []socket{{inode: "1"}, {inode: "2"}, {inode: "9"}}
	want := map[string]string{"1": "systemd", "2": "sshd"}
	for i := range many {
		inode := fmt.Sprint(10 + i)
		sockets = append(sockets, socket{inode: inode})
		want[inode] = "envoy"
	}
	if got := socketOwners(sockets, folders); !maps.Equal(got, want) {
		t.Errorf("got %d owners, with %q for socket 2; want %d, with sshd", len(got), got["2"], len(want))
	}
}
