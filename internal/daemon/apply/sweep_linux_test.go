package apply

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

// BenchmarkChangeDuringASweep compares the time for the change of one real server among 10,000 services, with and
// without a sweep under way.
func BenchmarkChangeDuringASweep(b *testing.B) {
	testenv.IPVS(b)
	log := slog.New(slog.DiscardHandler)
	dir := b.TempDir()
	host := NewKernel(dir, log)
	defer host.Close()
	a := New(host, dir, log, func(journal.Event) {}, nil /* damaged */)
	w := workWithServices(10_000)

	// change runs the Applier for one change, and reports whether a sweep has outlasted that.
	change := func(sweep bool) (took time.Duration, sweeping bool) {
		a.swept = time.Now()
		a.table.sweep = tableSweep{}
		if sweep {
			a.table.beginSweep(w)
		}
		ctx, stop := context.WithCancel(b.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = a.Run(ctx) })
		testenv.Must(b, syncx.Sleep(ctx, 50*time.Millisecond))
		w = withNextWeight(w)
		began := time.Now()
		outcome := applyAndWait(b, a, w)
		took = time.Since(began)
		stop()
		running.Wait()
		testenv.Must(b, outcome.Err())
		return took, len(a.table.sweep.unread) > 0
	}
	change(false /* sweep */) // loads the table
	var idle, during []time.Duration
	for b.Loop() {
		for range 25 {
			took, _ := change(false /* sweep */)
			idle = append(idle, took)
			took, sweeping := change(true /* sweep */)
			if !sweeping {
				b.Fatal("the sweep has ended before the change")
			}
			during = append(during, took)
		}
	}
	median := func(all []time.Duration) float64 { return slices.Sorted(slices.Values(all))[len(all)/2].Seconds() }
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(1000*median(idle), "ms-idle")
	b.ReportMetric(median(during)/median(idle), "sweeping/idle")
	b.ReportMetric(1000*a.table.readTook.Seconds(), "ms-whole-table")
}
