package director

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// BenchmarkVerdictOnTheKernel is BenchmarkVerdict with the IPVS table of the kernel.
func BenchmarkVerdictOnTheKernel(b *testing.B) {
	testenv.IPVS(b)
	table := newCountedTable(b)
	host := applytest.NewHost()
	host.Kernel = table
	operations := func() int { return int(table.applied.Swap(0)) }
	benchmarkVerdict(b, host, operations)
}

// countedTable is the IPVS table of a new namespace, and counts the operations.
type countedTable struct {
	ipvsctl.Handle
	tb      testing.TB
	ns      *testenv.Netns
	applied atomic.Int64
}

func newCountedTable(tb testing.TB) *countedTable {
	tb.Helper()
	ns := testenv.NewNetns(tb)
	h, err := ipvsnl.OpenNetNS(ns.Fd())
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = h.Close() })
	return &countedTable{Handle: h, tb: tb, ns: ns}
}

func (t *countedTable) Apply(ctx context.Context, ops []ipvsctl.Op) []error {
	defer t.applied.Add(int64(len(ops)))
	return t.Handle.Apply(ctx, ops)
}

func (t *countedTable) Fingerprint() (sum uint64, err error) {
	t.ns.Do(t.tb, func() { sum, err = ipvsnl.Fingerprint() })
	return sum, err
}
