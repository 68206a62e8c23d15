package healthcheck

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"go.uber.org/goleak"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// addSilentLink adds an interface whose peer never answers, and returns the MAC address of the peer.
func addSilentLink(t *testing.T) (link netlink.Link, far net.HardwareAddr) {
	t.Helper()
	testenv.Root(t)
	pair := &netlink.Veth{Name: "near", PeerName: "far"}
	if err := netlink.LinkAdd(pair); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = netlink.LinkDel(pair) })
	peer, err := netlink.LinkByName("far")
	if err != nil {
		t.Fatal(err)
	}
	testenv.Must(t, testenv.SetUp("near", "198.51.100.1/24"))
	testenv.Must(t, testenv.SetUp("far"))
	return pair, peer.Attrs().HardwareAddr
}

func TestTCPTimesOutAtAServerThatDropsEverything(t *testing.T) {
	link, far := addSilentLink(t)
	err := netlink.NeighAdd(&netlink.Neigh{
		LinkIndex:    link.Attrs().Index,
		State:        netlink.NUD_PERMANENT,
		IP:           net.IPv4(198, 51, 100, 2),
		HardwareAddr: far,
	})
	if err != nil {
		t.Fatal(err)
	}
	const timeout = 100 * time.Millisecond
	want := Result{Outcome: Fail, Reason: ReasonTimeout, Silent: true}
	got, took := checkOnce(t, netip.MustParseAddrPort("198.51.100.2:80"), timeout)
	if got != want || took < timeout/2 || took > testenv.Patience {
		t.Errorf("result = %+v after %s, want %+v after %s", got, took, want, timeout)
	}
}

func TestTCPUnreachableWithoutAnswerToARP(t *testing.T) {
	addSilentLink(t)
	if err := os.WriteFile("/proc/sys/net/ipv4/neigh/near/retrans_time_ms", []byte("20"), 0o644); err != nil {
		t.Fatal(err)
	}
	want := Result{Outcome: Fail, Reason: ReasonUnreachable, Detail: "no route to host", Silent: true}
	got, _ := checkOnce(t, netip.MustParseAddrPort("198.51.100.3:80"), 30*time.Second)
	if got != want {
		t.Errorf("result = %+v, want %+v", got, want)
	}
}

func TestTCPUnreachableWithoutARoute(t *testing.T) {
	addSilentLink(t) // it has no default route
	want := Result{Outcome: Fail, Reason: ReasonUnreachable, Detail: "network is unreachable", Silent: true}
	got, _ := checkOnce(t, netip.MustParseAddrPort("203.0.113.1:80"), 30*time.Second)
	if got != want {
		t.Errorf("result = %+v, want %+v", got, want)
	}
}

func TestTCPWithoutDescriptorsIsInconclusive(t *testing.T) {
	address := listen(t, discard)
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	none := limit
	none.Cur = 3
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &none); err != nil {
		t.Fatal(err)
	}
	got, _ := checkOnce(t, address, testenv.Patience)
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	want := Result{Outcome: Inconclusive, Reason: ReasonResources, Detail: "too many open files"}
	if got != want {
		t.Errorf("result = %+v, want %+v", got, want)
	}
}

func TestChecksLeaveNothingBehind(t *testing.T) {
	testenv.Root(t) // as root, the test has its own network namespace, without other sockets
	before := goleak.IgnoreCurrent()
	t.Cleanup(func() { goleak.VerifyNone(t, before) })
	address := listen(t, func(conn *net.TCPConn) {
		// Let the check close the connection first, like with a server that waits for a request.
		_ = conn.SetReadDeadline(time.Now().Add(testenv.Patience))
		_, _ = conn.Read(make([]byte, 1))
		_ = conn.Close()
	})
	checkOnce(t, address, testenv.Patience) // opens the descriptors that the runtime keeps
	gcPercent := debug.SetGCPercent(-1)     // garbage collection would close leaked descriptors
	defer debug.SetGCPercent(gcPercent)
	open := countDescriptors(t)
	waiting := countTimeWait(t, address)
	for range 300 {
		if got, _ := checkOnce(t, address, testenv.Patience); got.Outcome != Pass {
			t.Fatalf("result = %+v, want a pass", got)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		Handshake(ctx, time.Now(), Target{Address: address})
	}
	// The server's end of the last connection may still be open.
	if now := countDescriptors(t); now > open+1 {
		t.Errorf("%d descriptors are open, %d were before", now, open)
	}
	if n := countTimeWait(t, address); n > waiting {
		t.Errorf("%d sockets are in TIME_WAIT, %d were before", n, waiting)
	}
}

func countDescriptors(t *testing.T) int {
	t.Helper()
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	return len(list)
}

// countTimeWait returns the number of connections to these servers in state TIME_WAIT.
func countTimeWait(t *testing.T, servers ...netip.AddrPort) (count int) {
	t.Helper()
	table, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		t.Fatal(err)
	}
	const stateTimeWait = "06"
	for line := range bytes.Lines(table) {
		fields := strings.Fields(string(line))
		remote, state := fields[2], fields[3]
		_, port, _ := strings.Cut(remote, ":")
		hasPort := func(s netip.AddrPort) bool { return port == fmt.Sprintf("%04X", s.Port()) }
		if state == stateTimeWait && slices.ContainsFunc(servers, hasPort) {
			count++
		}
	}
	return count
}

// The kernel completes the handshake, but the server program must not get a connection to accept.
func TestServerProgramDoesNotSeeConnectCheck(t *testing.T) {
	wantUnseen(t, func(address netip.AddrPort) {
		verdicts := make(chan Verdict, 100)
		sink := func(v Verdict) { verdicts <- v }
		runner := NewRunner(sink, slog.New(slog.DiscardHandler))
		light := target("light")
		light.Address = address
		runner.Set([]Target{light}, nil)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- runner.Run(ctx) }()
		if v := <-verdicts; v.Status != Up {
			t.Errorf("verdict = %+v, want up", v)
		}
		cancel()
		<-ended
	})
	for range 20 {
		wantUnseen(t, func(address netip.AddrPort) {
			if got, _ := checkOnce(t, address, testenv.Patience); got.Outcome != Pass {
				t.Fatalf("result = %+v, want a pass", got)
			}
		})
	}
}

// wantUnseen fails the test if a server program gets a connection of check. The kernel holds back the end of the
// handshake for only 200 ms, so a check that a busy machine delays is repeated.
func wantUnseen(t *testing.T, check func(netip.AddrPort)) {
	t.Helper()
	testenv.Await(t, "a check without a delay", func() bool {
		from, took := firstClient(t, check)
		seen := from != ""
		delayed := took >= 100*time.Millisecond
		if seen && !delayed {
			t.Fatalf("the server got a connection of a check, from %s", from)
		}
		return !seen
	})
}

// firstClient runs check for a server that accepts connections afterwards. It returns the address of the first
// client if that is not the test's own, and how long the check took.
func firstClient(t *testing.T, check func(netip.AddrPort)) (from string, took time.Duration) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	address := l.Addr().(*net.TCPAddr).AddrPort()
	begun := time.Now()
	check(address)
	took = time.Since(begun)
	own, err := net.Dial("tcp", address.String())
	if err != nil {
		t.Fatal(err)
	}
	defer own.Close()
	got, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer got.Close()
	if got.RemoteAddr().String() != own.LocalAddr().String() {
		from = got.RemoteAddr().String()
	}
	return from, took
}

// addOwnAddress adds an address to this host until the test ends.
func addOwnAddress(t *testing.T, address netip.Addr) {
	t.Helper()
	testenv.Root(t)
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	own := &netlink.Addr{IPNet: &net.IPNet{IP: address.AsSlice(), Mask: net.CIDRMask(32, 32)}}
	if err := netlink.AddrAdd(lo, own); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = netlink.AddrDel(lo, own) })
}
