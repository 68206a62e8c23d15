package track

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// A process only counts as a stranger once it has had time to exec, and only the search after an exit skips it.
func TestSearchAfterAnExitSkipsOldStrangers(t *testing.T) {
	root := t.TempDir()
	const proxy, old, young = 1000, 1001, 1002
	for pid := range manyProcesses + 1 {
		fakeProcess(t, root, pid+1, "other")
	}
	check, err := Process{Name: "haproxy", Root: root}.checker(nil)
	testenv.Must(t, err)
	now := time.Now()
	expect := func(detail string) {
		t.Helper()
		now = now.Add(surveyEvery)
		if got := check(t.Context(), now, healthcheck.Target{}); got.Detail != detail {
			t.Errorf("result %+v, want the detail %q", got, detail)
		}
	}
	fakeProcess(t, root, proxy, "haproxy")
	expect("pid 1000")
	fakeProcess(t, root, old, "sh")
	expect("pid 1000")
	fakeProcess(t, root, young, "sh")
	expect("pid 1000")

	fakeProcess(t, root, old, "haproxy")
	fakeProcess(t, root, young, "haproxy")
	fakeProcess(t, root, proxy, "cat")
	expect("pid 1002")
	fakeProcess(t, root, young, "cat")
	expect("0 of 1")
	expect("pid 1001")
}

func TestClosedPortsSettleAnExitWithoutASearch(t *testing.T) {
	listener, err := net.Listen("tcp4", "127.0.0.1:0")
	testenv.Must(t, err)
	defer listener.Close()
	at := netip.MustParseAddrPort(listener.Addr().String())
	root := t.TempDir()
	for _, pid := range []int{20, 21, 22} {
		fakeProcess(t, root, pid, "nginx")
	}
	check, err := Process{Name: "nginx", Root: root, Loopback: at.Addr(), Ports: []uint16{at.Port()}}.checker(nil)
	testenv.Must(t, err)
	afterExitOf := func(pid string) healthcheck.Result {
		testenv.Must(t, os.RemoveAll(filepath.Join(root, pid)))
		return check(t.Context(), time.Now(), healthcheck.Target{})
	}
	afterExitOf("19")
	if got := afterExitOf("20"); got.Outcome != healthcheck.Pass {
		t.Errorf("while the workers serve, got %+v", got)
	}
	testenv.Must(t, listener.Close())
	if got := afterExitOf("21"); got.Outcome != healthcheck.Fail {
		t.Errorf("with the port closed and a process left, got %+v", got)
	}
}
