package healthcheck

import (
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// checkThroughVIP runs one check of address with a firewall mark, for a server whose own address is real.
func checkThroughVIP(t *testing.T, kind string, address, real netip.AddrPort, timeout time.Duration) Result {
	t.Helper()
	testenv.Root(t)
	target := Target{
		ID:      "a",
		Type:    kind,
		Address: address,
		Real:    real,
		Mark:    0x48410001,
		Every:   time.Second,
		Timeout: timeout,
		Rise:    1,
		Fall:    1,
	}
	check, err := checkerCache{}.prepare(target)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := timeoutContext(t, target.Timeout)
	defer cancel()
	return check(ctx, time.Now(), target)
}

func TestServerWithoutTheVirtualAddressIsNamed(t *testing.T) {
	answers := listen(t, discard)
	quiet := serveTCP(t, silent)
	bothAnswer := checkThroughVIP(t, "tcp", answers, answers, patient)
	wantResult(t, bothAnswer, Pass, ReasonConnected, "")
	bothRefuse := checkThroughVIP(t, "tcp", refusing(t), refusing(t), patient)
	wantResult(t, bothRefuse, Fail, ReasonRefused, "")
	bothQuiet := checkThroughVIP(t, "redis", quiet, quiet, short)
	wantResult(t, bothQuiet, Fail, ReasonTimeout, "")
	// A wrong answer proves that the server was reached.
	loading := serveTCP(t, says("-LOADING\r\n"))
	ready := serveTCP(t, says("+PONG\r\n"))
	wrongAnswer := checkThroughVIP(t, "redis", loading, ready, patient)
	wantResult(t, wrongAnswer, Fail, ReasonUnexpected, "LOADING")
	// The server's own address must answer within directCheckTimeout, which a busy machine may not manage at once.
	awaitReasonVIP := func(kind string, address, real netip.AddrPort, detail string) {
		t.Helper()
		testenv.Await(t, "the name of the address that does not answer", func() bool {
			got := checkThroughVIP(t, kind, address, real, short)
			return got.Outcome == Fail && got.Reason == ReasonVIP && strings.Contains(got.Detail, detail)
		})
	}
	awaitReasonVIP("tcp", refusing(t), answers, "connection refused for 127.0.0.1:")
	awaitReasonVIP("redis", quiet, serveTCP(t, says("+PONG\r\n")), "timeout for")
}

func TestPacketsOfACheckThroughAPathAreMarked(t *testing.T) {
	testenv.Root(t)
	real := netip.MustParseAddrPort("127.0.0.1:9")
	target := Target{Address: listen(t, discard), Real: real, Mark: 0x48410001}
	conn, err := dial(t.Context(), target)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	raw, err := conn.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var mark int
	var markErr error
	readMark := func(s uintptr) {
		mark, markErr = unix.GetsockoptInt(int(s), unix.SOL_SOCKET, unix.SO_MARK)
	}
	if err := raw.Control(readMark); err != nil {
		t.Fatal(err)
	}
	if markErr != nil || mark != 0x48410001 {
		t.Errorf("mark %#x (%v), want 0x48410001", mark, markErr)
	}
	local := conn.LocalAddr().(*net.TCPAddr).AddrPort()
	source := local.Addr()
	if source != netip.MustParseAddr("127.0.0.1") {
		t.Errorf("the connection begins from %s, want the address on the way to %s", source, real)
	}
}

func TestMarkNeedsRealServerAndSupport(t *testing.T) {
	good := Target{
		ID:      "a",
		Type:    "tcp",
		Address: netip.MustParseAddrPort("192.0.2.100:80"),
		Real:    netip.MustParseAddrPort("192.0.2.1:80"),
		Mark:    1,
		Every:   time.Second,
		Timeout: time.Second,
		Rise:    1,
		Fall:    1,
	}
	if err := good.Validate(); err != nil {
		t.Errorf("%+v: %v", good, err)
	}
	ping, nowhere := good, good
	ping.Type = "ping"
	nowhere.Real = netip.AddrPort{}
	for _, bad := range []Target{ping, nowhere} {
		if err := bad.Validate(); err == nil {
			t.Errorf("%+v is accepted", bad)
		}
	}
}
