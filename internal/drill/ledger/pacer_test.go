package ledger

import (
	"testing"
	"time"
)

func TestPacerKeepsToTheClockWithoutDrift(t *testing.T) {
	p := NewPacer(5*time.Second, 1000)
	for i := range 100 {
		want := 5*time.Second + time.Duration(i)*time.Millisecond
		if got := p.Next(); got != want {
			t.Fatalf("request %d is due at %v, want %v", i, got, want)
		}
		// Delays do not add up: each request stays due at its original time.
		const delay = 300 * time.Microsecond
		late, _ := p.Sent(want + delay)
		if late != delay {
			t.Fatalf("lateness of request %d = %v, want 300µs", i, late)
		}
	}
}

func TestPacerCatchesUpAtTwiceThePace(t *testing.T) {
	p := NewPacer(0, 1000)
	p.Sent(0)
	now := 50 * time.Millisecond // after a delay, requests 1 to 50 are overdue
	sent := 0
	for {
		late, skipped := p.Sent(now)
		if late <= 0 {
			break
		}
		if skipped != 0 {
			t.Errorf("skipped = %d, want 0", skipped)
		}
		next := p.Next()
		if d := next - now; d != 500*time.Microsecond {
			t.Fatalf("next request %v after one that was late by %v, want 500µs", d, late)
		}
		now = next
		sent++
		if sent > 200 {
			t.Fatal("does not catch up")
		}
	}
	// While the pacer catches up, further requests become due.
	if sent < 95 || sent > 100 {
		t.Errorf("caught up after %d requests, want twice the 50 overdue less a few", sent)
	}
}

func TestPacerSkipsRequestsAfterLongDelay(t *testing.T) {
	p := NewPacer(0, 1000)
	p.Sent(0)
	late, skipped := p.Sent(3 * time.Second)
	if late != 3*time.Second-time.Millisecond {
		t.Errorf("lateness = %v, want 2.999s", late)
	}
	if skipped != 2998 {
		t.Errorf("skipped = %d, want 2998: those due at 2 ms to 2999 ms", skipped)
	}
	p.Sent(p.Next())
	want := 3*time.Second + time.Millisecond
	if got := p.Next(); got != want {
		t.Errorf("next after the stall = %v, want %v", got, want)
	}
}
