package vrrpbench

import (
	"fmt"
	"testing"
	"time"
)

// BenchmarkIdle measures what a pair with one address costs while nothing happens. The pairs of both programs run at
// the same time, so that they meet the same conditions.
func BenchmarkIdle(b *testing.B) {
	haldir, keepalived := needs(b)
	for _, interval := range []time.Duration{time.Second, 100 * time.Millisecond} {
		b.Run(interval.String(), func(b *testing.B) {
			for b.Loop() {
				h := newSingle(b, interval)
				k := newSingle(b, interval)
				atH := listen(b, h.b, h.links, interval)
				atK := listen(b, k.b, k.links, interval)
				masters := [2]*program{h.haldir(haldir, "a"), k.keepalived(keepalived, "a")}
				atH.all(1)
				atK.all(1)
				backups := [2]*program{h.haldir(haldir, "b"), k.keepalived(keepalived, "b")}
				during(15 * time.Second) // let the start and the announcements finish
				ofMasters := meter(masters)
				ofBackups := meter(backups)
				during(span(20 * time.Second))
				ofMasters(fmt.Sprintf("idle master at %v", interval))
				ofBackups(fmt.Sprintf("idle backup at %v", interval))
			}
		})
	}
}

// meter starts to measure a node of haldir and one of keepalived. The function that it returns records the results.
func meter(nodes [2]*program) func(name string) {
	since := time.Now()
	cpu := [2]time.Duration{nodes[0].cpu(), nodes[1].cpu()}
	wakeUps := [2]int64{nodes[0].wakeUps(), nodes[1].wakeUps()}
	return func(name string) {
		seconds := time.Since(since).Seconds()
		row := func(what, unit, format string, value func(i int) float64) {
			record(name+": "+what, unit, fmt.Sprintf(format, value(0)), fmt.Sprintf(format, value(1)), "-")
		}
		row("wake-ups", "a second", "%.0f", func(i int) float64 {
			count := nodes[i].wakeUps() - wakeUps[i]
			return float64(count) / seconds
		})
		row("CPU", "% of a core", "%.2f", func(i int) float64 {
			used := nodes[i].cpu() - cpu[i]
			return 100 * used.Seconds() / seconds
		})
		row("memory (PSS)", "MB", "%.1f", func(i int) float64 { return nodes[i].pss() })
		row("of that, not backed by files", "MB", "%.1f", func(i int) float64 {
			return nodes[i].memory("Pss_Anon")
		})
	}
}
