package retry

import (
	"testing"
	"time"
)

func TestPollPause(t *testing.T) {
	const ms = time.Millisecond
	tests := map[string]struct{ took, waited, want time.Duration }{
		"a cheap look":           {time.Microsecond, time.Minute, 2 * ms},
		"a costly look":          {10 * ms, time.Minute, 90 * ms},
		"a wait that just began": {10 * ms, 20 * ms, 5 * ms},
		"a look that waits":      {time.Second, time.Minute, 500 * ms},
	}
	for name, test := range tests {
		if got := PollPause(test.took, test.waited); got != test.want {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}
