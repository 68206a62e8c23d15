package vrrpbench

import (
	"fmt"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// figures are the results of one program with many virtual routers.
type figures struct {
	start, death         time.Duration // until one node is master of all; a death counts from the last advert
	cpuMaster, cpuBackup float64       // percent of a core
	pss                  float64       // MB of the master's processes
	sockets              int
}

// BenchmarkManyRouters runs 255 virtual routers on one link and 1,000 over four,
// with one address each, on a master and a backup.
func BenchmarkManyRouters(b *testing.B) {
	haldir, keepalived := needsBoth(b)
	sizes := []struct{ count, links int }{
		{count: 255, links: 1},
		{count: 1000, links: 4},
	}
	for _, size := range sizes {
		for _, interval := range []time.Duration{time.Second, 100 * time.Millisecond} {
			name := fmt.Sprintf("%d at %v", size.count, interval)
			b.Run(name, func(b *testing.B) {
				for b.Loop() {
					m := newMany(b, size.count, size.links, interval)
					h := m.measure(func(node string) *testenv.Process { return m.startHaldir(haldir, node) })
					m = newMany(b, size.count, size.links, interval)
					k := m.measure(func(node string) *testenv.Process { return m.startKeepalived(keepalived, node) })
					m.report(name, h, k)
				}
			})
		}
	}
}

func (m *many) measure(start func(node string) *testenv.Process) (f figures) {
	m.Helper()
	atB := watchAdverts(m.B, m.b, m.links, m.interval)
	atA := watchAdverts(m.B, m.a, m.links, m.interval)
	began := time.Now()
	a := start("a")
	allOnA := atB.awaitAll(m.count)
	f.start = allOnA.Sub(began)
	b := start("b")
	letRun(20 * time.Second) // let the start and the announcements finish
	f.sockets = m.rawSockets()
	over := span(20 * time.Second)
	before := b.CPU()
	since := time.Now()
	f.cpuMaster = cpuLoad(a, over)
	usedByBackup := b.CPU() - before
	f.cpuBackup = percentOfCore(usedByBackup, time.Since(since))
	f.pss = a.PSS()
	atA.reset()
	a.Kill()
	allOnB := atA.awaitAll(m.count)
	f.death = allOnB.Sub(atB.latest())
	b.Stop()
	return f
}

func (m *many) report(name string, h, k figures) {
	oneDecimal := func(v float64) string { return fmt.Sprintf("%.1f", v) }
	wholeMs := func(d time.Duration) string { return fmt.Sprintf("%.0f", ms(d)) }
	record(name+": CPU of the master", "% of a core",
		oneDecimal(h.cpuMaster), oneDecimal(k.cpuMaster), "no more than keepalived")
	record(name+": CPU of the backup", "% of a core",
		oneDecimal(h.cpuBackup), oneDecimal(k.cpuBackup), "no more than keepalived")
	limit := "-"
	if m.count == 1000 {
		limit = "at most 30"
	}
	record(name+": memory (PSS) of the master", "MB", oneDecimal(h.pss), oneDecimal(k.pss), limit)
	bound := func(priority int) string {
		floor := ms(m.masterDownTime(priority))
		return fmt.Sprintf("at most %.0f, 1.1 x %.0f", 1.1*floor, floor)
	}
	record(name+": all master after the start", "ms", wholeMs(h.start), wholeMs(k.start), bound(priorityA))
	record(name+": all master after the death", "ms", wholeMs(h.death), wholeMs(k.death), bound(priorityB))
	record(name+": sockets for adverts", "",
		fmt.Sprint(h.sockets), fmt.Sprint(k.sockets), fmt.Sprintf("one for each of %d links", m.links))
	m.ReportMetric(h.cpuMaster/k.cpuMaster, "cpu-ratio")
	m.ReportMetric(h.pss, "MB")
}

// cpuLoad returns the CPU usage of all processes over a time, in percent of a core.
func cpuLoad(p *testenv.Process, over time.Duration) float64 {
	before := p.CPU()
	since := time.Now()
	letRun(over)
	used := p.CPU() - before
	return percentOfCore(used, time.Since(since))
}
