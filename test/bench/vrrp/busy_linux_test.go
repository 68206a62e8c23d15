package vrrpbench

import (
	"fmt"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// startHogs starts two busy processes for each processor, with normal priority.
func startHogs(b *testing.B) (stop func()) {
	b.Helper()
	var hogs []*exec.Cmd
	for range 2 * runtime.NumCPU() {
		hog := exec.Command("sh", "-c", "while :; do :; done")
		hog.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGKILL}
		if err := hog.Start(); err != nil {
			b.Fatal(err)
		}
		hogs = append(hogs, hog)
	}
	return func() {
		for _, hog := range hogs {
			_ = hog.Process.Kill()
			_ = hog.Wait()
		}
	}
}

// lateness formats the delays of adverts: p50, p99.9 and maximum, in milliseconds.
func lateness(late []time.Duration) string {
	return fmt.Sprintf("%.2f / %.2f / %.2f", quantileMs(late, 0.5), quantileMs(late, 0.999), quantileMs(late, 1))
}

// BenchmarkBusyMachine measures how late the adverts arrive while other processes compete for every processor. The
// speaker uses one processor for 4 virtual routers, and all for 20.
func BenchmarkBusyMachine(b *testing.B) {
	for _, routers := range []int{4, 20} {
		b.Run(fmt.Sprint(routers), func(b *testing.B) { busyMachine(b, routers) })
	}
}

func busyMachine(b *testing.B, routers int) {
	haldir, keepalived := needsBoth(b)
	const interval = 100 * time.Millisecond
	for b.Loop() {
		measure := func(start func(m *many) *testenv.Process) string {
			m := newMany(b, routers, 1, interval)
			w := watchAdverts(b, m.b, m.links, interval)
			p := start(m)
			w.awaitAll(routers)
			letRun(8 * time.Second)
			stopHogs := startHogs(b)
			defer stopHogs()
			letRun(time.Second)
			w.reset()
			letRun(span(60 * time.Second))
			late := w.late()
			p.Kill()
			return lateness(late)
		}
		h := measure(func(m *many) *testenv.Process { return m.startHaldir(haldir, "a") })
		k := measure(func(m *many) *testenv.Process { return m.startKeepalived(keepalived, "a") })
		title := fmt.Sprintf("busy machine: lateness of the adverts of %d routers at %v, p50/p99.9/max",
			routers, interval)
		record(title, "ms", h, k, "p99.9 at most 5")
	}
}
