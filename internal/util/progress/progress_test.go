package progress

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAStandstillEndsTheWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 30 * time.Second
		w, stop := WithTimeout(t.Context(), timeout)
		defer stop()
		derived, cancel := context.WithCancel(w)
		defer cancel()
		for range 10 {
			time.Sleep(timeout - time.Second)
			Made(derived)
		}
		<-w.Done()
		if still := w.Still(time.Now()); still != timeout || !errors.Is(w.Err(), context.DeadlineExceeded) {
			t.Errorf("it ends with %v, %v after the last progress", w.Err(), still)
		}
	})
}

func TestStopCancels(t *testing.T) {
	w, stop := WithTimeout(t.Context(), time.Hour)
	if w.Err() != nil {
		t.Fatal(w.Err())
	}
	stop()
	if !errors.Is(w.Err(), context.Canceled) {
		t.Errorf("it ends with %v", w.Err())
	}
}
