package main

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/lab/guest"
)

func TestGuestsThatShareAQueueEndTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue([]guest.Step{
			{Name: module + "arp", Timeout: time.Minute},
			{Name: module + "healthcheck", Timeout: time.Minute},
			{Name: module + "test/stories", Timeout: 2 * time.Minute},
		})
		started := time.Now()
		var guests sync.WaitGroup
		for range 2 {
			guests.Go(func() {
				for step := range q.take {
					time.Sleep(step.Timeout)
				}
				if took := time.Since(started); took != 2*time.Minute {
					t.Errorf("a guest has ended after %v, want half of the four minutes", took)
				}
			})
		}
		guests.Wait()
	})
}
