package track

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

// The states that Debounce.See is given.
const (
	linkUp   = true
	linkDown = false
)

func TestDebounce(t *testing.T) {
	const noDeadline = 0
	begin := time.Unix(1000, 0)
	d := Debounce{UpDelay: 2 * time.Second, DownDelay: time.Second}
	at := func(ms int) time.Time { return begin.Add(time.Duration(ms) * time.Millisecond) }
	advanceAndExpect := func(when int, status Status, deadline int) {
		t.Helper()
		d.Advance(at(when))
		due, waits := d.Deadline()
		if d.Status() != status {
			t.Errorf("after %d ms: %v, want %v", when, d.Status(), status)
		}
		wantsDeadline := deadline != noDeadline
		if waits != wantsDeadline {
			t.Errorf("after %d ms: has a deadline: %v, want %v", when, waits, wantsDeadline)
		}
		if waits && !due.Equal(at(deadline)) {
			t.Errorf("after %d ms: deadline %v, want %d ms", when, due.Sub(begin), deadline)
		}
	}
	advanceAndExpect(0, Unknown, noDeadline)
	d.See(at(0), linkUp)
	advanceAndExpect(0, Up, noDeadline) // the first state takes effect at once
	d.See(at(100), linkDown)
	advanceAndExpect(1099, Up, 1100)
	d.See(at(1099), linkUp)
	advanceAndExpect(1099, Up, noDeadline) // it came up again before the delay
	d.See(at(2000), linkDown)
	d.See(at(2500), linkDown) // the same state again
	advanceAndExpect(3000, Down, noDeadline)
	d.See(at(4000), linkUp)
	advanceAndExpect(5999, Down, 6000)
	advanceAndExpect(6000, Up, noDeadline)
}

func TestFirstLinkDownIsDelayedToo(t *testing.T) {
	d := Debounce{DownDelay: time.Second}
	d.See(time.Unix(0, 0), linkDown)
	if d.Status() != Unknown {
		t.Errorf("%v at once, want unknown", d.Status())
	}
	d.Advance(time.Unix(1, 0))
	if d.Status() != Down {
		t.Errorf("%v after the delay, want down", d.Status())
	}
}

// A link that never stays down for the delay is never down.
func TestFlappingIsNeverDown(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		upTo := func(most int, label string) time.Duration {
			return time.Duration(rapid.IntRange(0, most).Draw(t, label))
		}
		d := Debounce{UpDelay: upTo(100, "up"), DownDelay: 10}
		now := time.Unix(0, 0)
		d.See(now, linkUp)
		for range rapid.IntRange(1, 50).Draw(t, "flaps") {
			d.See(now, linkDown)
			now = now.Add(upTo(9, "gap"))
			d.See(now, linkUp)
			if d.Status() == Down {
				t.Fatalf("down after a gap shorter than the delay")
			}
			now = now.Add(upTo(200, "run"))
		}
	})
}
