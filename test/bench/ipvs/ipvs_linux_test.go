package ipvsbench

import (
	"fmt"
	"os"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// BenchmarkIPVS runs haldir and then keepalived with the same services. It measures how long the
// kernel takes to get all entries after a start, and one entry after the change of its weight. It
// also measures the memory of the daemon. If HALDIR_BENCH_ALONE is set, it runs only haldir.
func BenchmarkIPVS(b *testing.B) {
	sizes := []bulk{{services: 1000, servers: 10}, {services: 10000, servers: 4}}
	for _, size := range sizes {
		b.Run(fmt.Sprintf("%dx%d", size.services, size.servers), func(b *testing.B) {
			for b.Loop() {
				ours := measure(b, size, startHaldir)
				b.ReportMetric(0, "ns/op")
				ours.report(b, "haldir")
				if os.Getenv("HALDIR_BENCH_ALONE") != "" {
					continue
				}
				theirs := measure(b, size, startKeepalived)
				theirs.report(b, "keepalived")
				reportRatio(b, ours.loaded, theirs.loaded, "load-ratio")
				ourTotal := ours.started + ours.loaded
				theirTotal := theirs.started + theirs.loaded
				reportRatio(b, ourTotal, theirTotal, "start-to-last-ratio")
				reportRatio(b, ours.weight, theirs.weight, "weight-ratio")
			}
		})
	}
}

// figures are the results of one daemon.
type figures struct {
	started, loaded time.Duration // from the start to the first entry, and from there to the last
	weight          time.Duration // from the change of a weight to the entry in the kernel
	memory, after   int           // KiB, before and after the reloads
	reloads         int
}

func (f figures) report(b *testing.B, who string) {
	reportMilliseconds(b, f.started, who+"-ms-start")
	reportMilliseconds(b, f.loaded, who+"-ms-load")
	reportMilliseconds(b, f.weight, who+"-ms-weight")
	b.ReportMetric(float64(f.memory)/1024, who+"-MB")
	afterReloads := fmt.Sprintf("%s-MB-after-%d-reloads", who, f.reloads)
	b.ReportMetric(float64(f.after)/1024, afterReloads)
}

// measure starts a daemon, changes a weight a few times, and reads its memory.
func measure(b *testing.B, size bulk, start func(*testing.B, *testenv.Netns, bulk) contender) figures {
	b.Helper()
	ns := bulkNetns(b)
	h, err := ipvsnl.OpenNetNS(ns.Fd())
	if err != nil {
		b.Fatal(err)
	}
	defer h.Close()
	began := time.Now()
	c := start(b, ns, size)
	defer c.Stop()
	awaitService(b, h, size.key(0), inAnyState)
	f := figures{started: time.Since(began), reloads: bulkReloads()}
	began = time.Now()
	awaitService(b, h, size.key(size.services-1), size.complete)
	f.loaded = time.Since(began)
	settle := bulkSettle()
	letRun(settle)
	f.memory = int(c.PSS() * 1024)
	middle := size.key(size.services / 2)
	for i := range f.reloads {
		special := 20 + i%2 // differs from the previous weight
		changed := c.text(special)
		if err := os.WriteFile(c.config, []byte(changed), 0o600); err != nil {
			b.Fatal(err)
		}
		began = time.Now()
		if err := syscall.Kill(c.PID, syscall.SIGHUP); err != nil {
			b.Fatal(err)
		}
		awaitService(b, h, middle, func(s ipvsctl.LiveService) bool {
			last := size.servers - 1
			return size.complete(s) && s.Dests[last].Weight == uint32(special)
		})
		took := time.Since(began)
		fastest := f.weight == 0 || took < f.weight
		if fastest {
			f.weight = took
		}
		letRun(300 * time.Millisecond) // let the daemon finish the reload
	}
	letRun(settle)
	f.after = int(c.PSS() * 1024)
	return f
}

// bulkReloads returns the number of reloads in a benchmark.
func bulkReloads() int {
	if n, err := strconv.Atoi(os.Getenv("HALDIR_BENCH_RELOADS")); err == nil {
		return n
	}
	return 5
}

// bulkSettle returns how long to wait before reading the memory of a daemon, which releases unused
// memory only after a while.
func bulkSettle() time.Duration {
	if d, err := time.ParseDuration(os.Getenv("HALDIR_BENCH_SETTLE")); err == nil {
		return d
	}
	return 40 * time.Second
}
