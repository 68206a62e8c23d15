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
		{from: 0, to: 5, want: 0},
		{from: 0, to: 30, want: 5},
		{from: 11, to: 21, want: 2},
		{from: 13, to: 19, want: 0},
		{from: 21, to: 22, want: 1},
		{from: 24, to: 30, want: 0},
	}
	for _, test := range tests {
		got := s.Within(at(test.from), at(test.to))
		want := time.Duration(test.want) * time.Second
		if got != want {
			t.Errorf("from %d to %d: %v, want %d seconds", test.from, test.to, got, test.want)
		}
	}
}
