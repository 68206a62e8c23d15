package vrrpbench

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab/traffic"
)

// cost is the effect of several handovers on the client.
type cost struct {
	clean, all int // handovers without loss, and all
	lost       uint64
	worst      time.Duration // longest outage
}

func (c *cost) add(r traffic.Report) {
	c.all++
	if r.Failed() == 0 {
		c.clean++
	}
	c.lost += r.Failed()
	c.worst = max(c.worst, r.Gap.Duration)
}

func (c cost) String() string {
	if c.all == 0 {
		return "-"
	}
	return fmt.Sprintf("%d of %d, %d lost, %.1f ms dark", c.clean, c.all, c.lost, ms(c.worst))
}

// handOverAndBack stops the preferred node and starts it again. Each is a phase of the client.
func (p *pair) handOverAndBack(i int) {
	p.Helper()
	p.mark(fmt.Sprint("stop ", i))
	p.stop(0)
	p.awaitServedBy(1)
	p.mark(fmt.Sprint("return ", i))
	p.start(0)
	p.awaitMaster(0)
	p.awaitServedBy(0)
}

// failoverAndBack moves the address to the second node and back, while both nodes run. Each is a phase of the client.
func (p *pair) failoverAndBack(i int) {
	p.Helper()
	p.awaitReady()
	p.mark(fmt.Sprint("failover ", i))
	p.failover()
	p.awaitServedBy(1)
	p.mark(fmt.Sprint("failback ", i))
	p.failback()
	p.awaitServedBy(0)
}

// playPlanned plays each kind of planned handover n times, and returns the costs by kind of phase.
func (p *pair) playPlanned(n int) map[string]cost {
	p.Helper()
	for i := range n {
		p.handOverAndBack(i)
		p.failoverAndBack(i)
	}
	costs := map[string]cost{}
	for _, r := range p.stopClient() {
		kind, _, _ := strings.Cut(r.Phase, " ")
		c := costs[kind]
		c.add(r)
		costs[kind] = c
	}
	return costs
}

func recordPlanned(how string, haldir, keepalived map[string]cost) {
	for _, kind := range []string{"stop", "return", "failover", "failback"} {
		what := fmt.Sprintf("planned %s %s: without loss, worst", kind, how)
		record(what, "", haldir[kind].String(), keepalived[kind].String(), "all, 0 lost")
	}
}

// BenchmarkPlanned stops the preferred node cleanly and starts it again. It also moves the address while both nodes
// run.
func BenchmarkPlanned(b *testing.B) {
	for _, interval := range []time.Duration{100 * time.Millisecond, time.Second} {
		b.Run(interval.String(), func(b *testing.B) {
			for b.Loop() {
				costs := map[string]map[string]cost{}
				withEachProgram(b, func(haldir, keepalived string) {
					p := newPair(b, interval, withPreemption, haldir, keepalived)
					n := drillsAt(interval, 100)
					costs[p.programName()] = p.playPlanned(n)
				})
				recordPlanned(fmt.Sprintf("at %v", interval), costs["haldir"], costs["keepalived"])
			}
		})
	}
}

// BenchmarkPlannedVirtualMAC measures the same with a virtual MAC address, which the switch has to
// learn at a new port, instead of the neighbours learning a new MAC address.
func BenchmarkPlannedVirtualMAC(b *testing.B) {
	for _, interval := range []time.Duration{10 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond} {
		b.Run(interval.String(), func(b *testing.B) {
			haldir, _ := needsBoth(b)
			for b.Loop() {
				spec := pairSpec(interval, withPreemption)
				spec.Lab.VMAC = true
				p := newPairOf(b, spec, haldir, noKeepalived)
				costs := p.playPlanned(drills(50))
				recordPlanned(fmt.Sprintf("with vmac at %v", interval), costs, nil)
			}
		})
	}
}
