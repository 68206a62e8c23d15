package syncx

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestCallersDuringARunShareTheNextOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := 0
		started := 0
		resume := make(chan struct{})
		r := Rounds[int]{
			Start: func(f func()) {
				started++
				go f()
			},
			Run: func() int {
				now := state
				<-resume
				return now
			},
		}
		first := r.join()
		synctest.Wait()
		state = 1
		for range 100 {
			r.join()
		}
		_, err := r.Wait(t.Context(), time.Second)
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a caller that does not wait gets %v", err)
		}
		last := r.join()
		resume <- struct{}{}
		resume <- struct{}{}
		<-last.ended
		if first.result != 0 || last.result != 1 || started != 1 {
			t.Errorf("the results are %d and %d, want 0 and 1, from %d goroutines, want 1", first.result, last.result, started)
		}
		synctest.Wait()
		if r.running {
			t.Error("it still runs without callers")
		}
	})
}
