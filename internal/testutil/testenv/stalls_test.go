package testenv

import (
	"testing"
	"time"
)

func TestStallsCountOnlyWithinATime(t *testing.T) {
	at := func(seconds int) time.Time { return time.Date(2030, 1, 2, 12, 0, seconds, 0, time.UTC) }
	var s Stalls
	s.Add(at(10), at(12))
	s.Add(at(20), at(23))
	tests := []struct{ from, to, want int }{
		{0, 5, 0}, {0, 30, 5}, {11, 21, 2}, {13, 19, 0}, {21, 22, 1}, {24, 30, 0},
	}
	for _, test := range tests {
		got := s.Within(at(test.from), at(test.to))
		if got != time.Duration(test.want)*time.Second {
			t.Errorf("from %d to %d: %v, want %d seconds", test.from, test.to, got, test.want)
		}
	}
}
