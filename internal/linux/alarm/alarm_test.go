package alarm

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"
)

func TestTimerFiresAtTheLastTimeSet(t *testing.T) {
	timers := map[string]Timer{"kernel": Kernel(), "runtime": Runtime()}
	waits := []time.Duration{1500 * time.Microsecond, 0, -time.Second, time.Millisecond}
	for name, timer := range timers {
		for _, wait := range waits {
			timer.Set(time.Now().Add(time.Hour))
			at := time.Now().Add(wait)
			timer.Set(at)
			<-timer.C()
			if early := time.Until(at); early > 0 {
				t.Errorf("%s: set to %v from now, it was %v early", name, wait, early)
			}
		}
		timer.Stop()
	}
}

func TestSleepIgnoresAnEarlierExpiry(t *testing.T) {
	const wait = 20 * time.Millisecond
	timer := Kernel()
	defer timer.Stop()
	timer.Set(time.Now())
	for len(timer.C()) == 0 {
		runtime.Gosched()
	}
	began := time.Now()
	err := Sleep(t.Context(), timer, wait)
	if err != nil || time.Since(began) < wait {
		t.Errorf("slept for %v, want %v: %v", time.Since(began), wait, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := Sleep(ctx, timer, time.Hour); !errors.Is(err, context.Canceled) {
		t.Errorf("after the end of the context: %v", err)
	}
}
