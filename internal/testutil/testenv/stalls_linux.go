package testenv

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/osthread"
)

// StallProbe measures the stalls of each processor, with a thread that sleeps there. A hypervisor can pause one
// processor, and with it the timers of a program, while the others run.
type StallProbe struct {
	Step  time.Duration // how long the thread sleeps
	Least time.Duration // a sleep that ends later than that is a stall
	// RealTime gives the thread the highest priority, so that only a hypervisor can delay it.
	RealTime bool
}

// WatchProcessors measures the stalls that an ordinary program would notice, until the end of the test.
func WatchProcessors(tb testing.TB) []*Stalls {
	const step = 10 * time.Millisecond
	all, _ := StallProbe{Step: step, Least: step}.Watch(tb)
	return all
}

// WatchThread records the stalls of one thread that may use every processor, until the end of the test.
func (s *Stalls) WatchThread(tb testing.TB) {
	const step = 3 * time.Millisecond
	var running sync.WaitGroup
	running.Go(func() {
		for tb.Context().Err() == nil {
			StallProbe{Step: step, Least: step}.sleep(s)
		}
	})
	tb.Cleanup(running.Wait)
}

// Watch measures the stalls of each processor until stop is called, or the test ends.
func (p StallProbe) Watch(tb testing.TB) (all []*Stalls, stop func()) {
	var ended atomic.Bool
	var running sync.WaitGroup
	stop = func() {
		ended.Store(true)
		running.Wait()
	}
	tb.Cleanup(stop)
	for _, cpu := range Processors(tb) {
		stalls := new(Stalls)
		all = append(all, stalls)
		bound := make(chan error)
		watch := func() {
			bound <- p.bind(cpu)
			for !ended.Load() {
				p.sleep(stalls)
			}
		}
		running.Go(func() { osthread.Do(watch) })
		if err := <-bound; err != nil {
			tb.Fatalf("watching processor %d: %v", cpu, err)
		}
	}
	return all, stop
}

// Processors returns the numbers of the processors that the test may use.
func Processors(tb testing.TB) (numbers []int) {
	var allowed unix.CPUSet
	Must(tb, unix.SchedGetaffinity(0, &allowed))
	for cpu := 0; len(numbers) < min(runtime.NumCPU(), allowed.Count()); cpu++ {
		if allowed.IsSet(cpu) {
			numbers = append(numbers, cpu)
		}
	}
	return numbers
}

// bind binds this thread to a processor, and sets its priority.
func (p StallProbe) bind(cpu int) error {
	const thisThread = 0
	var only unix.CPUSet
	only.Set(cpu)
	if err := unix.SchedSetaffinity(thisThread, &only); err != nil || !p.RealTime {
		return err
	}
	highest := &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_FIFO, Priority: 99}
	return unix.SchedSetAttr(thisThread, highest, 0)
}

// sleep sleeps for one step, and records a stall if that takes too long.
func (p StallProbe) sleep(s *Stalls) {
	due := time.Now().Add(p.Step)
	step := unix.NsecToTimespec(int64(p.Step))
	_ = unix.Nanosleep(&step, nil) // a signal only shortens the step
	if now := time.Now(); now.Sub(due) > p.Least {
		s.Add(due, now)
	}
}
