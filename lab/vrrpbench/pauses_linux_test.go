package vrrpbench

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/util/osthread"
)

const (
	pauseProbe  = 5 * time.Millisecond // between two readings of the clock
	pauseLeast  = pauseProbe + 3*time.Millisecond
	pauseListed = 20 * time.Millisecond // stop lists only longer ones
)

// pauses records when the host took a processor away from this virtual machine. With an interval of
// 10 ms, a backup cannot distinguish such a pause from a dead master.
type pauses struct {
	done chan struct{}
	all  sync.WaitGroup

	mu    sync.Mutex
	found []pause // guarded by mu
}

type pause struct{ from, to time.Time }

func (p pause) length() time.Duration { return p.to.Sub(p.from) }

// watchPauses records pauses until stop is called. On each processor a thread with the highest
// priority reads the clock.
func watchPauses(b *testing.B) *pauses {
	b.Helper()
	p := &pauses{done: make(chan struct{})}
	for cpu := range runtime.NumCPU() {
		ready := make(chan error)
		watch := func() {
			ready <- pinFirst(cpu)
			p.recordUntilDone()
		}
		p.all.Go(func() { osthread.Do(watch) })
		if err := <-ready; err != nil {
			b.Fatalf("watching processor %d: %v", cpu, err)
		}
	}
	return p
}

// recordUntilDone sleeps in short steps, and records each step that took too long.
func (p *pauses) recordUntilDone() {
	last := time.Now()
	for {
		select {
		case <-p.done:
			return
		default:
		}
		wait := unix.NsecToTimespec(int64(pauseProbe))
		_ = unix.Nanosleep(&wait, nil)
		now := time.Now()
		if now.Sub(last) > pauseLeast {
			p.mu.Lock()
			p.found = append(p.found, pause{last, now})
			p.mu.Unlock()
		}
		last = now
	}
}

// pausedBetween reports whether there was a pause between two times.
func (p *pauses) pausedBetween(from, to time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	overlaps := func(q pause) bool {
		return q.from.Before(to) && q.to.After(from)
	}
	return slices.ContainsFunc(p.found, overlaps)
}

// stop ends the recording and lists the long pauses.
func (p *pauses) stop() string {
	close(p.done)
	p.all.Wait()
	var long []string
	for _, q := range p.found {
		if q.length() > pauseListed {
			long = append(long, fmt.Sprintf("%.0f ms", ms(q.length())))
		}
	}
	return cmp.Or(strings.Join(long, ", "), "none")
}

// pinFirst binds this thread to one processor and gives it the highest priority there.
func pinFirst(cpu int) error {
	const thisThread = 0
	var only unix.CPUSet
	only.Set(cpu)
	if err := unix.SchedSetaffinity(thisThread, &only); err != nil {
		return err
	}
	highest := &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_FIFO, Priority: 99}
	return unix.SchedSetAttr(thisThread, highest, 0)
}
