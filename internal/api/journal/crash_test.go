package journal

import (
	"testing"
	"time"
)

func TestCrashIsDatedWhenTheNodeWasLastAlive(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	start := Event{Kind: KindStart, At: at(10)}
	stop := Event{Kind: KindStop, At: at(20)}
	health := Event{Kind: KindHealth, At: at(30)}
	stopped := Event{Kind: KindTransition, At: at(30), Role: "stopped"}
	tests := map[string]struct {
		earlier     []Event
		saved, want time.Time
	}{
		"the first start":         {},
		"haldir stopped":          {earlier: []Event{start, stop, health}},
		"many routers stopped":    {earlier: []Event{stopped, health}},
		"saved last":              {[]Event{stop, start, health}, at(60), at(60)},
		"an event last":           {[]Event{start, health}, at(20), at(30)},
		"a second crash":          {[]Event{start, {Kind: KindCrash, At: at(5)}}, at(5), at(10)},
		"a router was removed":    {[]Event{start, stopped}, at(60), at(60)},
		"the start is long ago":   {[]Event{health}, at(60), at(60)},
		"the clock was set back":  {[]Event{start}, at(200), at(100).Add(-time.Millisecond)},
		"health.json got damaged": {[]Event{start}, time.Time{}, at(10)},
	}
	for name, test := range tests {
		crash, crashed := Crash(test.earlier, test.saved, Event{At: at(100)})
		if crashed == test.want.IsZero() || !crash.At.Equal(test.want) {
			t.Errorf("%s: crashed is %v at %v, want the time %v", name, crashed, crash.At, test.want)
		}
	}
}
