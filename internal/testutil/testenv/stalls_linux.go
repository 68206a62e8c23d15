package testenv

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/util/osthread"
)

// WatchProcessors measures the stalls of each processor until the end of the test. A hypervisor can pause one
// processor, and with it the timers of a program, while the others run.
func WatchProcessors(tb testing.TB) (all []*Stalls) {
	var ended atomic.Bool
	var running sync.WaitGroup
	for _, cpu := range Processors(tb) {
		stalls := new(Stalls)
		all = append(all, stalls)
		running.Go(func() {
			osthread.Do(func() { stalls.watchProcessor(tb, cpu, &ended) })
		})
	}
	tb.Cleanup(func() {
		ended.Store(true)
		running.Wait()
	})
	return all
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

// watchProcessor binds its thread to a processor, and records each sleep that takes twice as long as it should.
func (s *Stalls) watchProcessor(tb testing.TB, cpu int, ended *atomic.Bool) {
	var only unix.CPUSet
	only.Set(cpu)
	if err := unix.SchedSetaffinity(0, &only); err != nil {
		tb.Errorf("watching processor %d: %v", cpu, err)
		return
	}
	const step = 10 * time.Millisecond
	for !ended.Load() {
		due := time.Now().Add(step)
		sleep := unix.NsecToTimespec(int64(step))
		_ = unix.Nanosleep(&sleep, nil) // a signal only shortens the step
		if now := time.Now(); now.Sub(due) > step {
			s.Add(due, now)
		}
	}
}
