package ipvsbench

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

// during waits for the duration of a measurement.
func during(d time.Duration) { <-time.After(d) }

// bulkNetns creates a namespace with an interface "lan" that has an address.
func bulkNetns(b *testing.B) *testenv.Netns {
	b.Helper()
	testenv.IPVS(b)
	ns := testenv.NewNetns(b)
	var err error
	ns.Do(b, func() {
		err = netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "lan"}, PeerName: "peer"})
		err = errors.Join(err, testenv.SetUp("lan", "192.0.2.1/24"), testenv.SetUp("peer"))
	})
	if err != nil {
		b.Fatal(err)
	}
	return ns
}

// await polls a service in the kernel until ready returns true for it.
func await(b *testing.B, h *ipvsnl.Handle, key ipvsctl.ServiceKey, ready func(ipvsctl.LiveService) bool) {
	b.Helper()
	bound := time.Now().Add(3 * time.Minute)
	for {
		live, err := h.ReadServices(b.Context(), []ipvsctl.ServiceKey{key})
		if err != nil {
			b.Fatal(err)
		}
		if len(live) == 1 && ready(live[0]) {
			return
		}
		if time.Now().After(bound) {
			b.Fatalf("%v is not in the kernel: %+v", key, live)
		}
		during(5 * time.Millisecond)
	}
}
