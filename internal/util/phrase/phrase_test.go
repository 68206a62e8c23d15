package phrase

import (
	"slices"
	"testing"
	"time"
)

func TestDurationInEachStyle(t *testing.T) {
	tests := map[time.Duration][4]string{
		1500 * time.Microsecond:               {"1.5ms", "1ms", "0s", "1 ms"},
		90 * time.Second:                      {"1m30s", "1m30s", "90s", "1 min"},
		5*time.Minute + 7250*time.Millisecond: {"5m7.25s", "5m7s", "5m", "5 min"},
		3 * time.Hour:                         {"3h", "3h", "3h", "3 h"},
		50 * time.Hour:                        {"50h", "2d2h", "2d", "2 days"},
	}
	for d, want := range tests {
		got := [4]string{Duration(d, Exact), Duration(d, TwoUnits), Duration(d, OneUnit), Duration(d, InWords)}
		if got != want {
			t.Errorf("%v: got %q, want %q", d, got, want)
		}
	}
}

func TestLongListIsAbridged(t *testing.T) {
	items := []string{"a", "b", "c", "d"}
	if got := Abridge(items, 2); !slices.Equal(got, []string{"a", "b", "and 2 more"}) {
		t.Errorf("got %q", got)
	}
	for most, want := range map[int]string{3: "a, b, c and 1 more", 4: "a, b, c, d"} {
		if got := List(items, most); got != want {
			t.Errorf("at most %d: got %q, want %q", most, got, want)
		}
	}
}
