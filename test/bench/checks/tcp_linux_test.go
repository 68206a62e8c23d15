package checkbench

import (
	"fmt"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// window is the duration of one measurement.
const window = 10 * time.Second

// BenchmarkTCP measures the CPU time of a tcp check, and the longest delay of a check as a
// fraction of its interval. It ignores -benchtime.
func BenchmarkTCP(b *testing.B) {
	testenv.Root(b)
	tests := []struct {
		targets int
		every   time.Duration
	}{
		{200, time.Second},
		{1000, time.Second},
		{5000, time.Second},
		{10_000, 500 * time.Millisecond},
		{100_000, 10 * time.Second},
	}
	for _, c := range tests {
		b.Run(fmt.Sprintf("targets=%d/every=%s", c.targets, c.every), func(b *testing.B) {
			f := newFarm(b, c.targets)
			p := startChecker(b)
			withoutTargets := p.resident()
			p.check(targetsAt(f, "tcp", "", c.every))
			f.awaitVisits(b)
			letRun(max(3*time.Second, c.every))
			duration := max(window, 2*c.every)
			measure(b, p.observed, f, c.every, duration)
			growth := p.resident() - withoutTargets
			reportMemoryPerTarget(b, growth, c.targets)
			b.ReportMetric(float64(p.descriptors()), "descriptors")
		})
	}
}

// BenchmarkColdStart measures the time until 10,000 new targets have a verdict.
func BenchmarkColdStart(b *testing.B) {
	testenv.Root(b)
	const count = 10_000
	const every = time.Second
	f := newFarm(b, count)
	p := startChecker(b)
	begun := time.Now()
	awaitUp := p.checkAndCount(targetsAt(f, "tcp", "", every))
	awaitUp(count)
	b.ReportMetric(0, "ns/op")
	took := time.Since(begun)
	b.ReportMetric(took.Seconds()/every.Seconds(), "intervals")
}

func reportMemoryPerTarget(b *testing.B, bytes int64, targets int) {
	b.ReportMetric(float64(bytes)/float64(targets), "B/target")
}

// measure reports the cost of the checks of f that process p makes within d.
func measure(b *testing.B, p observed, f *farm, every, d time.Duration) {
	b.Helper()
	f.measure.Store(true)
	begun := time.Now()
	cpuBefore := p.cpu()
	checksBefore := f.accepted.Load()
	letRun(d)
	took := time.Since(begun)
	spent := p.cpu() - cpuBefore
	made := f.accepted.Load() - checksBefore
	f.measure.Store(false)
	if made == 0 {
		b.Fatal("nothing was checked")
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(made)/took.Seconds(), "checks/s")
	b.ReportMetric(float64(spent.Microseconds())/float64(made), "µs-cpu/check")
	longestGap := time.Duration(f.longest.Load())
	late := max(0, longestGap-every)
	b.ReportMetric(late.Seconds()/every.Seconds(), "intervals-late")
}
