package alarm

import (
	"testing"
	"time"
)

func TestTimerFiresAtTheLastTimeSet(t *testing.T) {
	for name, timer := range map[string]Timer{"kernel": Kernel(), "runtime": Runtime()} {
		for _, wait := range []time.Duration{1500 * time.Microsecond, 0, -time.Second, time.Millisecond} {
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
