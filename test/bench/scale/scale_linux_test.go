package scalebench

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

const (
	// growth is how much larger the second config is, and maxRatio how much more a command may cost with it.
	growth   = 10
	maxRatio = 15
	// maxSquareRatio is the ratio that fails a shape with squareStatus.
	maxSquareRatio = 30
	// minCost is what a command counts as if it's cheaper, because such short times are mostly noise.
	minCost = 10 * time.Millisecond
)

// BenchmarkFiles times the commands that work without the daemon.
func BenchmarkFiles(b *testing.B) {
	for _, sh := range shapes {
		compare(b, sh, func(s *site) {
			s.measure(s.command(s.d1, "check"), s.command(s.d1, "doctor --no-probe"))
			if sh.direct {
				doctor := s.command(s.rs, "doctor --no-probe")
				doctor.name = "doctor on the real server"
				s.measure(s.command(s.rs, "realserver apply"), s.command(s.rs, "realserver status"), doctor)
			}
		})
	}
}

// BenchmarkRouters times the commands of a running pair, for the shapes without services.
func BenchmarkRouters(b *testing.B) {
	for _, sh := range shapes {
		if !sh.hasServices() {
			compare(b, sh, measurePair)
		}
	}
}

// BenchmarkServices is like BenchmarkRouters for the other shapes, which need IPVS.
func BenchmarkServices(b *testing.B) {
	testenv.IPVS(b)
	for _, sh := range shapes {
		if !sh.hasServices() {
			continue
		}
		compare(b, sh, func(s *site) {
			if sh.direct {
				s.run(s.rs, "realserver apply")
			}
			measurePair(s)
			server := regexp.MustCompile(`{ address = "(.*?)"`).FindStringSubmatch(s.config)[1]
			s.measure(s.onMaster("weight s0 "+server+" 2", "weight s0 "+server+" 3")...)
			s.measure(s.onMaster("drain --no-wait s0 "+server, "undrain s0 "+server)...)
		})
	}
}

func (sh shape) hasServices() bool { return strings.Contains(sh.config(sh.size), "[[service]]") }

func measurePair(s *site) {
	s.startPair()
	s.measure(s.onMaster("status", "status --all", "status --json", "status --check", "events", "doctor --no-probe")...)
	s.measure(s.get("/metrics"), s.get("/page.json"))
	failover, failback := s.command(s.d1, "failover"), s.command(s.d1, "failback")
	failover.prepare, failback.prepare = s.awaitHealthy, s.awaitHealthy
	s.measure(failover, failback)
	s.measure(s.command(s.d2, "maintenance on"), s.command(s.d2, "maintenance off"))
	s.awaitHealthy()

	seconds := 30
	edit := func() {
		seconds++
		changed := strings.ReplaceAll(s.config, delay, `preempt_delay = "`+strconv.Itoa(seconds)+"s\"\n")
		s.d1.Write(s.b, testsite.ConfigPath, changed, 0o644)
	}
	reload, reloadPair := s.command(s.d1, "reload"), s.command(s.d1, "reload --pair")
	reload.prepare, reloadPair.prepare = edit, edit
	s.measure(reload, reloadPair, s.command(s.d1, "confirm"))
}

func (s *site) onMaster(commands ...string) (steps []step) {
	for _, command := range commands {
		steps = append(steps, s.command(s.d1, command))
	}
	return steps
}

// compare calls measure on a site of each size, prints the costs, and fails if one of them grows too fast.
func compare(b *testing.B, sh shape, measure func(*site)) {
	testenv.Root(b)
	if os.Getenv("HALDIR_BINARY") == "" {
		b.Skip("HALDIR_BINARY is not set: run make bench-scale")
	}
	b.Run(sh.name, func(b *testing.B) {
		costsAt := func(n int) (costs []cost) {
			b.Run(strconv.Itoa(n), func(b *testing.B) { // so that the site ends before the next one starts
				s := newSite(b, sh, n)
				measure(s)
				costs = s.costs
				b.ReportMetric(0, "ns/op")
			})
			return costs
		}
		size := sh.size
		if testenv.InGuest() {
			size /= 5 // an emulated CPU can't keep up with the checks of the full size
		}
		small, large := costsAt(size), costsAt(growth*size)
		for i := range min(len(small), len(large)) {
			ratio := float64(max(large[i].cpu, minCost)) / float64(max(small[i].cpu, minCost))
			verdict := ""
			switch {
			case ratio <= maxRatio:
			case sh.squareStatus && large[i].running && ratio <= maxSquareRatio:
				verdict = fmt.Sprintf("  SLOW (tolerated up to %d for this shape)", maxSquareRatio)
			default:
				verdict = fmt.Sprintf("  TOO SLOW (at most %d)", maxRatio)
				b.Fail()
			}
			fmt.Printf("  %-14s %-36s %6d ms %7d ms %6.1f times%s\n",
				sh.name, small[i].command, small[i].cpu.Milliseconds(), large[i].cpu.Milliseconds(), ratio, verdict)
		}
	})
}
