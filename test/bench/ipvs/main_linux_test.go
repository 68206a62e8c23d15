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

func reportMilliseconds(b *testing.B, d time.Duration, unit string) {
	b.ReportMetric(d.Seconds()*1000, unit)
}

// reportRatio reports d as a multiple of base.
func reportRatio(b *testing.B, d, base time.Duration, unit string) {
	b.ReportMetric(d.Seconds()/base.Seconds(), unit)
}

// letRun lets the programs under test run for a time.
func letRun(d time.Duration) { <-time.After(d) }

// bulkNetns creates a namespace with an interface "lan" that has an address.
func bulkNetns(b *testing.B) *testenv.Netns {
	b.Helper()
	testenv.IPVS(b)
	ns := testenv.NewNetns(b)
	var err error
	ns.Do(b, func() {
		veth := &netlink.Veth{Name: "lan", PeerName: "peer"}
		err = errors.Join(
			netlink.LinkAdd(veth),
			testenv.SetUp("lan", "192.0.2.1/24"),
			testenv.SetUp("peer"),
		)
	})
	if err != nil {
		b.Fatal(err)
	}
	return ns
}

// inAnyState makes awaitService wait only until the service exists.
func inAnyState(ipvsctl.LiveService) bool { return true }

// awaitService polls a service in the kernel until ready returns true for it.
func awaitService(b *testing.B, h *ipvsnl.Handle, key ipvsctl.ServiceKey, ready func(ipvsctl.LiveService) bool) {
	b.Helper()
	deadline := time.Now().Add(3 * time.Minute)
	for {
		live, err := h.ReadServices(b.Context(), []ipvsctl.ServiceKey{key})
		if err != nil {
			b.Fatal(err)
		}
		if len(live) == 1 && ready(live[0]) {
			return
		}
		if time.Now().After(deadline) {
			b.Fatalf("%v is not in the kernel: %+v", key, live)
		}
		letRun(5 * time.Millisecond)
	}
}
