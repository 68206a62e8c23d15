package nft

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestDropRefusalsMakesClientsWait(t *testing.T) {
	testenv.Root(t)
	testenv.NewNetns(t).Do(t, func() {
		lo, err := netlink.LinkByName("lo")
		must(t, err)
		must(t, netlink.LinkSetUp(lo))
		dial := func(address string, wait time.Duration, want error) {
			t.Helper()
			conn, err := net.DialTimeout("tcp", address, wait)
			timedOutAsWanted := want == os.ErrDeadlineExceeded && os.IsTimeout(err)
			if !errors.Is(err, want) && !timedOutAsWanted {
				t.Errorf("connecting to %s: %v, want %v", address, err, want)
			}
			if err == nil {
				conn.Close()
			}
		}
		listener, err := net.Listen("tcp", "127.0.0.2:81")
		must(t, err)
		defer listener.Close()
		addresses := []netip.Addr{netip.MustParseAddr("127.0.0.2"), netip.IPv6Loopback()}
		must(t, DropRefusals(addresses))
		dial("127.0.0.2:80", 100*time.Millisecond, os.ErrDeadlineExceeded)
		dial("[::1]:80", 100*time.Millisecond, os.ErrDeadlineExceeded)
		dial("127.0.0.2:81", testenv.Patience, nil)
		dial("127.0.0.3:80", testenv.Patience, syscall.ECONNREFUSED)

		before, _ := generation()
		must(t, DropRefusals(addresses))
		if after, err := generation(); after != before || err != nil {
			t.Errorf("the same addresses changed the rules: generation %d, then %d, %v", before, after, err)
		}

		must(t, DropRefusals(nil))
		dial("127.0.0.2:80", testenv.Patience, syscall.ECONNREFUSED)
		conn, err := New()
		must(t, err)
		if tables, err := conn.ListTables(); len(tables) > 0 || err != nil {
			t.Errorf("%d tables are left, %v", len(tables), err)
		}
	})
}
