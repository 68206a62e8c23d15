package render

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
)

func TestCheckNamesThePriceOfMaxPause(t *testing.T) {
	byInterval := map[time.Duration]string{
		100 * time.Millisecond: "after a crash, they hang for at least 2.3s more",
		200 * time.Millisecond: "normally wait just a few milliseconds longer (up to 500ms under overload)",
		time.Second:            "has no effect",
	}
	for interval, want := range byInterval {
		got := describePause(config.VRRP{Interval: interval, MaxPause: 2 * time.Second}, func() bool { return true })
		if !strings.Contains(got, want) {
			t.Errorf("at an interval of %v: %q, want %q", interval, got, want)
		}
	}
}
