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
	"github.com/haldir-lb/haldir/internal/linux/osthread"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// newServer returns a namespace behind eth0 of this one. A program listens there on port 80 of all
// addresses.
func newServer(t testing.TB) *testenv.Netns {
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

// awaitOutcome repeats the check until it has the wanted outcome, because a busy machine may be late.
func awaitOutcome(t *testing.T, virtual, real string, want healthcheck.Outcome) healthcheck.Result {
	t.Helper()
	return awaitOutcomeVia(t, Way{}, virtual, real, want)
}

func awaitOutcomeVia(t *testing.T, way Way, virtual, real string, want healthcheck.Outcome) healthcheck.Result {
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
	ns := newServer(t)
	tests := []struct{ virtual, real, address string }{
		{"192.0.2.100:80", "192.0.2.11:80", "192.0.2.100/32"},
		{"[2001:db8::100]:80", "[2001:db8::11]:80", "2001:db8::100/128"},
	}
	for _, c := range tests {
		got := awaitOutcome(t, c.virtual, c.real, healthcheck.Fail)
		if got.Reason != healthcheck.ReasonVIP {
			t.Errorf("%s: %+v", c.virtual, got)
		}
		ns.Do(t, func() { addAddress(t, "lo", c.address) })
		awaitOutcome(t, c.virtual, c.real, healthcheck.Pass)
		// The master has the address itself.
		addAddress(t, "eth0", c.address)
		awaitOutcome(t, c.virtual, c.real, healthcheck.Pass)
	}
	// A server that is down is no evidence of a missing address.
	awaitOutcome(t, "192.0.2.100:80", "192.0.2.12:80", healthcheck.Moot)
}

func TestCheckWithoutRawSocketsIsInconclusive(t *testing.T) {
	newServer(t)
	runCheck, err := checker(Way{}.Options())
	must(t, err)
	target := healthcheck.Target{
		Address: netip.MustParseAddrPort("192.0.2.100:80"),
		Real:    netip.MustParseAddrPort("192.0.2.11:80"),
	}
	var got healthcheck.Result
	osthread.Do(func() {
		var none [2]unix.CapUserData
		header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		err = unix.Capset(&header, &none[0])
		if err == nil {
			got = runCheck(t.Context(), time.Now(), target)
		}
	})
	must(t, err)
	if got.Outcome != healthcheck.Inconclusive || !strings.Contains(got.Detail, "listening on eth0") {
		t.Errorf("got %+v, want an inconclusive result about the socket", got)
	}
}

var must = testenv.Must

func TestCheckUsesTunnelOfServer(t *testing.T) {
	testenv.IPVS(t) // whose kernel has tunnels
	ns := newServer(t)
	tunnels := map[string]struct{ device, virtual, real, address string }{
		"ipip": {netif.DeviceIPIP, "192.0.2.101:80", "192.0.2.11:80", "192.0.2.101/32"},
		"gre":  {netif.DeviceGRE, "192.0.2.102:80", "192.0.2.11:80", "192.0.2.102/32"},
	}
	for kind, c := range tunnels {
		await := func(want healthcheck.Outcome) {
			t.Helper()
			awaitOutcomeVia(t, Way{Tunnel: kind}, c.virtual, c.real, want)
		}
		await(healthcheck.Fail)
		ns.Do(t, func() {
			must(t, new(netif.RealServer).EnsureTunnel(t.Context(), c.device, 0))
			must(t, netif.WriteSysctl("net/ipv4/conf/all/rp_filter", "0"))
			must(t, netif.WriteSysctl("net/ipv4/conf/"+c.device+"/rp_filter", "0"))
		})
		await(healthcheck.Fail)
		ns.Do(t, func() { addAddress(t, c.device, c.address) })
		await(healthcheck.Pass)
	}
}

// cpuTime returns the processor time that this process has used.
func cpuTime(b *testing.B) time.Duration {
	var usage unix.Rusage
	must(b, unix.Getrusage(unix.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkProbe measures one check of a real server.
func BenchmarkProbe(b *testing.B) {
	newServer(b).Do(b, func() { addAddress(b, "lo", "192.0.2.100/32") })
	virtual := netip.MustParseAddrPort("192.0.2.100:80")
	real := netip.MustParseAddrPort("192.0.2.11:80")
	before := cpuTime(b)
	for b.Loop() {
		if _, err := probeServer(b.Context(), Way{}, virtual, real, time.Now()); err != nil {
			b.Fatal(err)
		}
	}
	used := cpuTime(b) - before
	perProbe := float64(used.Microseconds()) / float64(b.N)
	b.ReportMetric(perProbe, "µs-cpu/op")
}
