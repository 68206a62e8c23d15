package reach

import (
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestOnlyClientsOfAVIPAndTheTrackedServerUseAWay(t *testing.T) {
	testenv.Root(t)
	testenv.HostOnly(t)
	node, others := testenv.NewNetns(t), testenv.NewNetns(t)
	node.Connect(t, "eth0", others)
	networks := []netip.Prefix{
		netip.MustParsePrefix("192.0.2.1/24"), netip.MustParsePrefix("10.5.0.1/24"), netip.MustParsePrefix("10.9.0.1/24"),
	}
	listen := func(in *testenv.Netns, address string) {
		in.Do(t, func() {
			l, err := net.Listen("tcp", address)
			testenv.Must(t, err)
			t.Cleanup(func() { _ = l.Close() })
			go testenv.ServeEcho(l)
		})
	}
	connect := func(in *testenv.Netns, from, to string) (conn net.Conn) {
		in.Do(t, func() {
			var err error
			conn, err = (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).Dial("tcp", to)
			testenv.Must(t, err)
		})
		t.Cleanup(func() { _ = conn.Close() })
		testenv.Must(t, testenv.Echo(conn, 1, testenv.Patience))
		return conn
	}
	others.Do(t, func() {
		testenv.Must(t, testenv.SetUp("eth0", "192.0.2.9/24", "10.5.0.9/24", "10.9.0.9/24", "172.16.0.9/32", "203.0.113.9/32"))
	})
	routes := exec.Command(testenv.Tool(t, "ip"), "-batch", "-")
	routes.Stdin = strings.NewReader("route add default via 10.9.0.9\nroute add 172.16.0.0/12 via 192.0.2.9\n")
	node.Do(t, func() {
		testenv.Must(t, testenv.SetUp("eth0", "192.0.2.1/24", "192.0.2.100/24", "10.5.0.1/24", "10.9.0.1/24"))
		testenv.Must(t, routes.Run())
	})
	listen(node, ":80")
	listen(others, ":8080")

	c := &config.Config{VRRP: []config.VRRP{{
		Name: "edge", Priority: 100, Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.100/24")},
		Track: []config.Tracker{{
			Kind: config.TrackCheck, Address: netip.MustParseAddr("127.0.0.1"), Check: &config.Check{Type: "tcp", Port: 80},
		}},
	}}}
	var s Sampler
	defer s.Sample(t.Context(), nil, nil)
	sample := func() (used []string) {
		s.next = time.Time{}
		node.Do(t, func() { used = s.Sample(t.Context(), c, networks) })
		return used
	}
	want := func(with string, ways ...string) {
		t.Helper()
		if used := sample(); !slices.Equal(used, ways) {
			t.Errorf("with %s, %q are used, want %q", with, used, ways)
		}
	}

	connect(others, "10.9.0.9", "10.9.0.1:80")
	want("a monitor at the node's own address")
	connect(others, "172.16.0.9", "192.0.2.100:80")
	want("a client with a route of its own", "192.0.2.0/24")
	testenv.Await(t, "a short connection to use the default route", func() bool {
		_ = connect(others, "203.0.113.9", "192.0.2.100:80").Close()
		return slices.Contains(sample(), "IPv4 default route")
	})

	var cgroup uint64
	node.Do(t, func() {
		owners, _ := tcpconn.Owners(t.Context())
		cgroup = owners[tcpconn.Listener{Port: 80}].Cgroup
	})
	if cgroup == 0 {
		testenv.Missing(t, "cgroup", "this kernel doesn't report the cgroups of sockets")
	}
	connect(node, "10.5.0.1", "10.5.0.9:8080")
	if used := sample(); !slices.Contains(used, "10.5.0.0/24") {
		t.Errorf("with a backend, %q are used", used)
	}
	listen(node, "10.9.0.1:22")
	if used := sample(); slices.Contains(used, "10.5.0.0/24") {
		t.Errorf("with every program in one cgroup, %q are used", used)
	}
}
