package vrrpbench

import (
	"fmt"
	"testing"
	"time"
)

// BenchmarkIdle measures what a pair with one address costs while nothing happens. The pairs of both programs run at
// the same time, so that they meet the same conditions.
func BenchmarkIdle(b *testing.B) {
	haldir, keepalived := needsBoth(b)
	for _, interval := range []time.Duration{time.Second, 100 * time.Millisecond} {
		b.Run(interval.String(), func(b *testing.B) {
			for b.Loop() {
				h := newSingle(b, interval)
				k := newSingle(b, interval)
				atH := watchAdverts(b, h.b, h.links, interval)
				atK := watchAdverts(b, k.b, k.links, interval)
				masters := [2]*program{h.startHaldir(haldir, "a"), k.startKeepalived(keepalived, "a")}
				atH.awaitAll(1)
				atK.awaitAll(1)
				backups := [2]*program{h.startHaldir(haldir, "b"), k.startKeepalived(keepalived, "b")}
				letRun(15 * time.Second) // let the start and the announcements finish
				recordMasters := startMeter(masters)
				recordBackups := startMeter(backups)
				letRun(span(20 * time.Second))
				recordMasters(fmt.Sprintf("idle master at %v", interval))
				recordBackups(fmt.Sprintf("idle backup at %v", interval))
			}
		})
	}
}

// startMeter starts to measure a node of haldir and one of keepalived. The returned function records the results.
func startMeter(nodes [2]*program) func(name string) {
	since := time.Now()
	cpu := [2]time.Duration{nodes[0].cpu(), nodes[1].cpu()}
	wakeUps := [2]int64{nodes[0].wakeUps(), nodes[1].wakeUps()}
	return func(name string) {
		elapsed := time.Since(since)
		row := func(what, unit, format string, value func(i int) float64) {
			ofHaldir := fmt.Sprintf(format, value(0))
			ofKeepalived := fmt.Sprintf(format, value(1))
			record(name+": "+what, unit, ofHaldir, ofKeepalived, "-")
		}
		row("wake-ups", "a second", "%.0f", func(i int) float64 {
			count := nodes[i].wakeUps() - wakeUps[i]
			return float64(count) / elapsed.Seconds()
		})
		row("CPU", "% of a core", "%.2f", func(i int) float64 {
			used := nodes[i].cpu() - cpu[i]
			return percentOfCore(used, elapsed)
		})
		row("memory (PSS)", "MB", "%.1f", func(i int) float64 { return nodes[i].pss() })
		row("of that, not backed by files", "MB", "%.1f", func(i int) float64 {
			return nodes[i].memory("Pss_Anon")
		})
	}
}
