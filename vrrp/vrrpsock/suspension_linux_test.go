package vrrpsock_test

import (
	"os"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// The machine is suspended to RAM until its own clock wakes it. The time counts as silence
// of the master.
func TestSuspensionOnTheKernelIsSilence(t *testing.T) {
	testenv.GuestOnly(t, "suspends the machine")
	h := newSegment(t).addHost("a", alpha)
	a := h.startDirector(config(200, 100*time.Millisecond))
	a.await(vrrp.Master, vrrp.ReasonMasterDown)
	began := time.Now()
	orders := []struct{ file, text string }{
		{"/sys/class/rtc/rtc0/wakealarm", "+4"},
		{"/sys/power/state", "mem"},
	}
	for _, order := range orders {
		if err := os.WriteFile(order.file, []byte(order.text), 0); err != nil {
			t.Fatal(err)
		}
	}
	monotonic := time.Since(began)
	wallNow := time.Now().Round(0) // Round(0) removes the monotonic reading
	wall := wallNow.Sub(began.Round(0))
	slept := wall - monotonic
	if slept < time.Second {
		t.Fatalf("it slept for %v at most", slept)
	}
	stalled := a.await(vrrp.Backup, vrrp.ReasonStalled)
	if stalled.Silent < time.Second {
		t.Errorf("it was silent for %v", stalled.Silent)
	}
}
