package supervisor

import (
	"os"
	"strings"
	"testing"
	"time"
)

func TestHelloHasTheTimeWithoutAProcess(t *testing.T) {
	died := time.Date(2030, 1, 2, 3, 4, 5, 678, time.UTC)
	_, value, _ := strings.Cut(DiedEnvironment(died), "=")
	tests := []struct {
		name string
		died string
		now  time.Time
		want time.Duration
	}{
		{"the first process", "", died, 0},
		{"after a death", value, died.Add(5 * time.Millisecond), 5 * time.Millisecond},
		{"the clock was set back", value, died.Add(-time.Second), 0},
		{"the clock was set ahead", value, died.Add(maxDown), 0},
		{"just believed", value, died.Add(maxDown - 1), maxDown - 1},
		{"no number", "yesterday", died, 0},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			want := Hello{PID: 42, Down: test.want}
			if got := hello(42, test.died, test.now); got != want {
				t.Errorf("hello = %+v, want %+v", got, want)
			}
		})
	}
}

func TestNewHelloReadsItsEnvironment(t *testing.T) {
	died := time.Now().Add(-time.Minute)
	name, value, _ := strings.Cut(DiedEnvironment(died), "=")
	t.Setenv(name, value)
	h := NewHello()
	downForAMinute := h.Down >= time.Minute && h.Down <= 2*time.Minute
	if h.PID != os.Getpid() || !downForAMinute {
		t.Errorf("NewHello = %+v, want process %d, down for a minute", h, os.Getpid())
	}
}
