package vrrpbench

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// BenchmarkRehearsed repeats each fault of haldir drill a hundred times: the master hands over and
// takes its role back, one of its processes is killed, or the whole node falls silent.
func BenchmarkRehearsed(b *testing.B) {
	const interval = 100 * time.Millisecond
	haldir := needsHaldir(b)
	faults := []struct {
		name    string
		preempt bool
		do      drillFunc
	}{
		{"failover", withPreemption, (*pair).handOverOnRequest},
		{"speaker", withPreemption, killing(supervisor.Speaker)},
		{"director", withPreemption, killing(supervisor.Director)},
		{"checker", withPreemption, killing(supervisor.Checker)},
		{"node", withoutPreemption, (*pair).playDeath},
	}
	for _, drill := range faults {
		b.Run(drill.name, func(b *testing.B) {
			for b.Loop() {
				p := newPair(b, interval, drill.preempt, haldir, noKeepalived)
				reports, tries := p.undisturbed(drills(100), drill.do)
				var outages []time.Duration
				lost := uint64(0)
				for _, r := range reports {
					outages = append(outages, r.Gap.Duration)
					lost += r.Failed()
				}
				required := "0 lost"
				if drill.name == "node" {
					required = fmt.Sprintf("at most %.1f", ms(allowedOutage(interval)))
				}
				title := fmt.Sprintf("%s at %v, %d of %d times: requests lost; outage p50/p99/max",
					drill.name, interval, len(reports), tries)
				result := fmt.Sprintf("%d; %s", lost, quantiles(outages))
				record(title, "ms", result, "-", required)
			}
		})
	}
}

// drillFunc plays the i-th run of a drill, in a phase with that number. It returns the time at which the run ended.
type drillFunc func(p *pair, i int) time.Time

// undisturbed repeats a drill until it ran n times without a pause of the machine, and returns the
// reports of these runs.
func (p *pair) undisturbed(n int, drill drillFunc) (reports []traffic.Report, tries int) {
	p.Helper()
	machine := watchPauses(p.B)
	calm := make(map[string]bool) // the numbers of the runs without a pause
	maxTries := 10 * n
	for len(calm) < n && tries < maxTries {
		begun := time.Now()
		ended := drill(p, tries)
		if !machine.pausedBetween(begun, ended) {
			calm[fmt.Sprint(tries)] = true
		}
		tries++
	}
	machine.stop()
	for _, r := range p.stopClient() {
		kind, number, _ := strings.Cut(r.Phase, " ")
		if kind != "return" && calm[number] {
			reports = append(reports, r)
		}
	}
	return reports, tries
}

func killing(role supervisor.Role) drillFunc {
	return func(p *pair, i int) time.Time {
		p.mark(fmt.Sprint("kill ", i))
		p.kill(role, i)
		return time.Now()
	}
}

// handOverOnRequest moves the master role to the other node and back, like an operator.
func (p *pair) handOverOnRequest(i int) time.Time {
	p.Helper()
	p.awaitReady()
	p.mark(fmt.Sprint("failover ", i))
	p.failover()
	p.awaitServedBy(1)
	p.failback()
	p.awaitServedBy(0)
	return time.Now()
}
