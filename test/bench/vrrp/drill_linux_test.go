package vrrpbench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp/vrrpsock"
)

var intervals = []time.Duration{10 * time.Millisecond, 100 * time.Millisecond, time.Second}

// withEachProgram runs a drill with haldir and with keepalived.
func withEachProgram(b *testing.B, drill func(haldir, keepalived string)) {
	b.Helper()
	haldir, keepalived := needsBoth(b)
	drill(haldir, noKeepalived)
	drill(haldir, keepalived)
}

// drillsAt returns the number of drills at an interval. Intervals of a second or more get a fifth,
// because they are slow.
func drillsAt(interval time.Duration, most int) int {
	if interval >= time.Second {
		most /= 5
	}
	return drills(most)
}

// BenchmarkHostDeath measures the outage after the master's host dies: its cable is cut, and its processes
// are killed. The outage is shorter if more time has passed since the last advert. So the hosts die at the
// same times after an advert with both programs.
func BenchmarkHostDeath(b *testing.B) {
	for _, interval := range intervals {
		b.Run(interval.String(), func(b *testing.B) {
			for b.Loop() {
				outages := map[string][]time.Duration{}
				withEachProgram(b, func(haldir, keepalived string) {
					p := newPair(b, interval, withoutPreemption, haldir, keepalived)
					n := drillsAt(interval, 50)
					outages[p.programName()] = p.playDeaths(n)
				})
				required := "no longer than keepalived"
				if interval == 100*time.Millisecond {
					required += fmt.Sprintf(", at most %.0f", ms(allowedOutage(interval)))
				}
				h := outages["haldir"]
				k := outages["keepalived"]
				title := fmt.Sprintf("death of a host at %v, %d drills: outage p50/p99/max", interval, len(h))
				record(title, "ms", quantiles(h), quantiles(k), required)
			}
		})
	}
}

// allowedOutage returns the longest outage that the VRRP timers allow after the death of the master,
// plus 5 ms for everything else.
func allowedOutage(interval time.Duration) time.Duration {
	const backupPriority = 250
	skew := (256 - backupPriority) * interval / 256
	return 3*interval + skew + 5*time.Millisecond
}

// playDeaths lets the master die n times, on alternate nodes, and returns the outages.
func (p *pair) playDeaths(n int) (outages []time.Duration) {
	p.Helper()
	for i := range n {
		p.playDeath(i)
	}
	for _, r := range p.stopClient() {
		if strings.HasPrefix(r.Phase, "death") {
			outages = append(outages, r.Gap.Duration)
		}
	}
	return outages
}

// playDeath lets the master die for the i-th time, and returns the time at which the other node served.
func (p *pair) playDeath(i int) (served time.Time) {
	p.Helper()
	master := i % 2
	backup := 1 - master
	p.mark(fmt.Sprint("death ", i))
	p.awaitAdvert(backup)
	letRun(deathOffset(i, p.Spec.Lab.Interval))
	p.crash(master)
	p.awaitServedBy(backup)
	served = time.Now()
	p.mark(fmt.Sprint("return ", i))
	p.reboot(master)
	p.awaitBackup(master)
	p.awaitServedBy(backup)
	return served
}

// deathOffset returns the time from an advert to the i-th death. The golden ratio spreads any number of
// deaths evenly over the interval.
func deathOffset(i int, interval time.Duration) time.Duration {
	_, fraction := math.Modf(float64(i) * math.Phi)
	return time.Duration(fraction * float64(interval))
}

// awaitAdvert waits until a node receives an advert.
func (p *pair) awaitAdvert(i int) {
	p.Helper()
	p.mustIn(p.nodes[i], func() error {
		port, err := vrrpsock.Network{}.Open(lab.Interface)
		if err != nil {
			return err
		}
		defer port.Close()
		timeout := time.AfterFunc(testenv.Patience, func() { _ = port.Close() })
		defer timeout.Stop()
		return port.Wait()
	})
}

// awaitBackup waits until a restarted node is a backup that can take over.
func (p *pair) awaitBackup(i int) {
	p.Helper()
	if p.keepalived != "" {
		// keepalived becomes backup as soon as it has a carrier, but does not report when.
		letRun(max(500*time.Millisecond, 3*p.Spec.Lab.Interval))
		return
	}
	_, err := p.nodes[i].AwaitState(p.ctx, "backup")
	p.must(err)
	letRun(p.Spec.Lab.Interval)
}

// BenchmarkProcessDeath kills one process of the master at a time: each child process of haldir, and that of
// keepalived.
func BenchmarkProcessDeath(b *testing.B) {
	for _, interval := range intervals {
		b.Run(interval.String(), func(b *testing.B) {
			haldir, keepalived := needsBoth(b)
			for b.Loop() {
				for _, role := range []supervisor.Role{supervisor.Speaker, supervisor.Director, supervisor.Checker} {
					killOne(b, interval, haldir, role)
				}
				killKeepalived(b, interval, haldir, keepalived)
			}
		})
	}
}

func killOne(b *testing.B, interval time.Duration, haldir string, role supervisor.Role) {
	p := newPair(b, interval, withPreemption, haldir, noKeepalived)
	conflicts := p.watchOwners()
	before, err := p.nodes[0].AwaitState(p.ctx, "master")
	p.must(err)
	n := drillsAt(interval, 50)
	pauses := watchPauses(b)
	p.mark("kills")
	for i := range n {
		p.kill(role, i)
	}
	p.awaitServedBy(0)
	after, err := p.nodes[0].AwaitState(p.ctx, "master")
	p.must(err)
	other, err := p.nodes[1].AwaitState(p.ctx, "backup")
	p.must(err)
	changes := "0"
	stayedMaster := after.Routers[0].Since.Equal(before.Routers[0].Since)
	if !stayedMaster {
		changes = "some: " + string(other.Routers[0].Reason)
	}
	shared := len(conflicts())
	paused := pauses.stop()
	lost := uint64(0)
	for _, r := range p.stopClient() {
		if r.Phase == "kills" {
			lost += r.Failed()
		}
	}
	required := "0, 0, 0"
	if interval < 100*time.Millisecond {
		required = "-" // a backup can take over first
	}
	title := fmt.Sprintf(
		"%d x SIGKILL of the %s at %v: requests lost, role changes, probes with two owners; pauses of the machine",
		n, role, interval)
	result := fmt.Sprintf("%d, %s, %d; %s", lost, changes, shared, paused)
	record(title, "", result, "-", required)
}

// kill kills a process of the master for the i-th time.
func (p *pair) kill(role supervisor.Role, i int) {
	p.Helper()
	tryKilling := func() bool {
		_, err := p.nodes[0].Kill(role)
		if errors.Is(err, lab.ErrNotRunning) {
			return false
		}
		p.must(err)
		return true
	}
	testenv.Await(p.B, fmt.Sprintf("the %s to run, and to be killed", role), tryKilling)
	// Let the new process live for a while. The supervisor delays restarts if a process repeatedly dies within
	// 200 ms of its start. It reports a crash loop if a process dies within a second 100 times in a row.
	letRun(500 * time.Millisecond)
	kills := i + 1
	if kills%50 == 0 {
		letRun(time.Second)
	}
}

// watchOwners repeatedly probes for the virtual address from the router. The returned function ends
// that, and returns the times of the probes that two nodes answered.
func (p *pair) watchOwners() (conflicts func() []time.Time) {
	p.Helper()
	ctx, stop := context.WithCancel(p.ctx)
	var found []time.Time
	ended := make(chan error)
	probeUntilStopped := func() error {
		for ctx.Err() == nil {
			at := time.Now()
			answers, err := arp.Probe(p.ctx, lab.Interface, p.Spec.VIP(), 10*time.Millisecond)
			if err != nil {
				return err
			}
			if len(answers) > 1 {
				found = append(found, at)
			}
		}
		return nil
	}
	go func() { ended <- p.Node(lab.Router).Do(probeUntilStopped) }()
	return func() []time.Time {
		stop()
		p.must(<-ended)
		return found
	}
}

// killKeepalived kills the VRRP process of keepalived on the master, and lets its parent restart it. Each kill gets a
// new pair, because the parent delays the restart of a process that died again within a minute.
func killKeepalived(b *testing.B, interval time.Duration, haldir, keepalived string) {
	var total cost
	shared := 0
	n := drillsAt(interval, 10)
	for i := range n {
		p := newPair(b, interval, withPreemption, haldir, keepalived)
		conflicts := p.watchOwners()
		p.mark("kill")
		p.awaitAdvert(1)
		letRun(deathOffset(i, interval))
		child := keepalivedChild(b, p.keepalivedConf(0))
		p.must(syscall.Kill(child, syscall.SIGKILL))
		letRun(5 * interval) // longer than a backup waits
		p.awaitServedBy(0)
		shared += len(conflicts())
		reports := p.stopClient()
		report, _ := lab.Find(reports, "udp", "kill")
		total.add(report)
		p.stop(1)
		p.stop(0)
	}
	what := fmt.Sprintf("%d x SIGKILL of the VRRP process at %v: without loss, worst; probes with two owners", n, interval)
	record(what, "", "-", fmt.Sprintf("%v; %d", total, shared), "-")
}
