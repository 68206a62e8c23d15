package supervisor

import (
	"testing"
	"time"
)

func TestBackoff(t *testing.T) {
	const ms = time.Millisecond
	type death struct {
		life, delay time.Duration
		looping     bool
	}
	tests := []struct {
		name   string
		deaths []death
	}{
		{"a long life is followed by a start at once", []death{
			{life: time.Hour},
			{life: shortLife},
			{life: time.Hour},
		}},
		{"short lives", []death{
			{delay: 0},
			{delay: 0},
			{delay: 10 * ms},
			{delay: 20 * ms},
			{delay: 40 * ms},
			{delay: 80 * ms},
			{delay: 160 * ms},
			{delay: 320 * ms},
			{delay: 640 * ms},
			{delay: time.Second, looping: true},
			{delay: time.Second, looping: true},
		}},
		{"a longer life forgives", []death{
			{life: shortLife - 1},
			{life: 0},
			{life: 0, delay: 10 * ms},
			{life: shortLife},
			{life: 0},
			{life: 0},
			{life: 0, delay: 10 * ms},
		}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var b backoff
			for i, d := range test.deaths {
				delay, looping := b.died(d.life)
				if delay != d.delay || looping != d.looping {
					t.Errorf("death %d after %v: delay %v, looping %v; want %v, %v",
						i+1, d.life, delay, looping, d.delay, d.looping)
				}
			}
		})
	}
}

func TestBackoffSeesASlowCrashLoop(t *testing.T) {
	var b backoff
	for i := 1; i < slowCrashLoop; i++ {
		delay, looping := b.died(shortLife)
		if delay != 0 || looping {
			t.Fatalf("death %d: delay %v, looping %v; want none of both", i, delay, looping)
		}
	}
	settled := b
	if _, looping := b.died(settledLife - 1); !looping {
		t.Errorf("%d lives of less than %v in a row are no crash loop", slowCrashLoop, settledLife)
	}
	if _, looping := settled.died(settledLife); looping {
		t.Errorf("a life of %v does not forgive", settledLife)
	}
}

func TestBackoffGrowsNoFurtherThanItsBound(t *testing.T) {
	var b backoff
	for range 100 {
		delay, _ := b.died(0)
		if delay < 0 || delay > longestDelay {
			t.Fatalf("delay %v after %d short lives, want at most %v", delay, b.shortLives, longestDelay)
		}
	}
}
