package vipprobe

import (
	"context"
	"math"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/osthread"
)

// server returns a namespace behind eth0 of this one. A program listens there on port 80 of all
// addresses.
func server(t testing.TB) *testenv.Netns {
	t.Helper()
	testenv.Root(t)
	ns := testenv.NewNetns(t)
	pair := &netlink.Veth{
		LinkAttrs:     netlink.LinkAttrs{Name: "eth0"},
		PeerName:      "peer0",
		PeerNamespace: netlink.NsFd(ns.Fd()),
	}
	must(t, netlink.LinkAdd(pair))
	t.Cleanup(func() { _ = netlink.LinkDel(pair) })
	must(t, testenv.SetUp("eth0", "192.0.2.1/24", "2001:db8::1/64"))
	ns.Do(t, func() {
		must(t, testenv.SetUp("peer0", "192.0.2.11/24", "2001:db8::11/64"))
		l, err := net.Listen("tcp", ":80")
		must(t, err)
		t.Cleanup(func() { _ = l.Close() })
	})
	return ns
}

func addAddress(t testing.TB, link, text string) {
	t.Helper()
	to, err := netlink.LinkByName(link)
	must(t, err)
	address, err := netlink.ParseAddr(text)
	must(t, err)
	address.Flags = unix.IFA_F_NODAD
	address.ValidLft = math.MaxInt32
	address.PreferedLft = 0 // deprecated, so this host does not use it as a source
	must(t, netlink.AddrAdd(to, address))
}

// check repeats the check until it has the wanted outcome, because a busy machine may be late.
func check(t *testing.T, virtual, real string, want healthcheck.Outcome) healthcheck.Result {
	t.Helper()
	return checkBy(t, Way{}, virtual, real, want)
}

func checkBy(t *testing.T, way Way, virtual, real string, want healthcheck.Outcome) healthcheck.Result {
	t.Helper()
	target := healthcheck.Target{
		Address: netip.MustParseAddrPort(virtual),
		Real:    netip.MustParseAddrPort(real),
		Timeout: 5 * time.Second,
	}
	runCheck, err := checker(way.Options())
	must(t, err)
	var got healthcheck.Result
	deadline := time.Now().Add(testenv.Patience)
	for time.Now().Before(deadline) {
		ctx, cancel := context.WithTimeout(t.Context(), target.Timeout)
		got = runCheck(ctx, time.Now(), target)
		cancel()
		if got.Outcome == want {
			return got
		}
	}
	t.Fatalf("%s at %s: %+v, want outcome %d", virtual, real, got, want)
	return got
}

func TestServerWithoutVirtualAddressFails(t *testing.T) {
	ns := server(t)
	tests := []struct{ virtual, real, address string }{
		{"192.0.2.100:80", "192.0.2.11:80", "192.0.2.100/32"},
		{"[2001:db8::100]:80", "[2001:db8::11]:80", "2001:db8::100/128"},
	}
	for _, c := range tests {
		got := check(t, c.virtual, c.real, healthcheck.Fail)
		if got.Reason != healthcheck.ReasonVIP {
			t.Errorf("%s: %+v", c.virtual, got)
		}
		ns.Do(t, func() { addAddress(t, "lo", c.address) })
		check(t, c.virtual, c.real, healthcheck.Pass)
		// The master has the address itself.
		addAddress(t, "eth0", c.address)
		check(t, c.virtual, c.real, healthcheck.Pass)
	}
	// A server that is down is no evidence of a missing address.
	check(t, "192.0.2.100:80", "192.0.2.12:80", healthcheck.Moot)
}

func TestCheckWithoutRawSocketsIsInconclusive(t *testing.T) {
	server(t)
	runCheck, err := checker(Way{}.Options())
	must(t, err)
	target := healthcheck.Target{
		Address: netip.MustParseAddrPort("192.0.2.100:80"),
		Real:    netip.MustParseAddrPort("192.0.2.11:80"),
	}
	var got healthcheck.Result
	osthread.Do(func() {
		var none [2]unix.CapUserData
		err = unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0])
		got = runCheck(t.Context(), time.Now(), target)
	})
	must(t, err)
	if got.Outcome != healthcheck.Inconclusive || !strings.Contains(got.Detail, "listening on eth0") {
		t.Errorf("got %+v, want an inconclusive result about the socket", got)
	}
}

var must = testenv.Must

func TestCheckUsesTunnelOfServer(t *testing.T) {
	testenv.IPVS(t) // whose kernel has tunnels
	ns := server(t)
	tunnels := map[string]struct{ device, virtual, real, address string }{
		"ipip": {netif.DeviceIPIP, "192.0.2.101:80", "192.0.2.11:80", "192.0.2.101/32"},
		"gre":  {netif.DeviceGRE, "192.0.2.102:80", "192.0.2.11:80", "192.0.2.102/32"},
	}
	for kind, c := range tunnels {
		ask := func(want healthcheck.Outcome) {
			t.Helper()
			checkBy(t, Way{Tunnel: kind}, c.virtual, c.real, want)
		}
		ask(healthcheck.Fail)
		ns.Do(t, func() {
			must(t, new(netif.RealServer).EnsureTunnel(t.Context(), c.device, 0))
			must(t, netif.WriteSysctl("net/ipv4/conf/all/rp_filter", "0"))
			must(t, netif.WriteSysctl("net/ipv4/conf/"+c.device+"/rp_filter", "0"))
		})
		ask(healthcheck.Fail)
		ns.Do(t, func() { addAddress(t, c.device, c.address) })
		ask(healthcheck.Pass)
	}
}

// BenchmarkProbe measures one check of a real server.
func BenchmarkProbe(b *testing.B) {
	server(b).Do(b, func() { addAddress(b, "lo", "192.0.2.100/32") })
	virtual := netip.MustParseAddrPort("192.0.2.100:80")
	real := netip.MustParseAddrPort("192.0.2.11:80")
	var before, after unix.Rusage
	must(b, unix.Getrusage(unix.RUSAGE_SELF, &before))
	for b.Loop() {
		if _, err := probeServer(b.Context(), Way{}, virtual, real, time.Now()); err != nil {
			b.Fatal(err)
		}
	}
	must(b, unix.Getrusage(unix.RUSAGE_SELF, &after))
	used := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
	b.ReportMetric(float64(used)/1000/float64(b.N), "µs-cpu/op")
}
