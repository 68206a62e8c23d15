package stories

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
)

func TestWitnessFindsLastingContradictions(t *testing.T) {
	start := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	ok := api.PairStatus{State: "ok", Served: true, Text: "OK"}
	down := api.PairStatus{State: "not served", Text: "Nobody"}
	two := api.PairStatus{State: "two masters", Served: true, Text: "Two masters"}
	cutOff := api.PairStatus{State: "cut off", Text: "Cut off"}
	good := []traffic.Tick{{Sent: 9, Answered: map[string]int{"d1": 9}}}
	bad := []traffic.Tick{{Sent: 9}}
	tests := []struct {
		name    string
		verdict api.PairStatus
		ticks   []traffic.Tick
		alone   bool
		want    []string
	}{
		{
			name:    "right",
			verdict: ok,
			ticks:   good,
			alone:   false,
			want:    nil,
		},
		{
			name:    "served, but silent",
			verdict: ok,
			ticks:   bad,
			alone:   false,
			want:    []string{"the client gets no answer since 12:00:00, but the director reports: OK"},
		},
		{
			name:    "not served, but answered",
			verdict: down,
			ticks:   good,
			alone:   false,
			want:    []string{"the client gets all answers since 12:00:00, but the director reports: Nobody"},
		},
		{
			name:    "it cannot know",
			verdict: cutOff,
			ticks:   good,
			alone:   false,
			want:    nil,
		},
		{
			name:    "without another node",
			verdict: ok,
			ticks:   good,
			alone:   true,
			want:    []string{"all other nodes are off since 12:00:00, but the director reports: OK"},
		},
		{
			name:    "only one master",
			verdict: two,
			ticks:   good,
			alone:   false,
			want:    []string{"only one director has the address since 12:00:00, but the director reports: Two masters"},
		},
	}
	const holders = 1
	second := func(n int) time.Time {
		elapsed := time.Duration(n) * time.Second
		return start.Add(elapsed)
	}
	for _, test := range tests {
		w := witness{stalls: new(stalls)}
		for s := range 9 {
			w.see(second(s), test.verdict, test.ticks, test.alone, holders)
		}
		if !slices.Equal(w.found, test.want) {
			t.Errorf("%s: %q, want %q", test.name, w.found, test.want)
		}
		w = witness{stalls: new(stalls)}
		const alone = false
		shortOutage := [][]traffic.Tick{good, good, good, bad, bad, bad, good, good, good}
		for s, ticks := range shortOutage {
			w.see(second(s), ok, ticks, alone, holders)
		}
		end := start.Add(time.Hour)
		w.see(second(60), ok, bad, alone, holders)
		w.stalls.add(second(61), end)
		w.see(end, ok, bad, alone, holders) // the machine stalled in between
		if len(w.found) > 0 {
			t.Errorf("short contradictions are reported: %q", w.found)
		}
		w.see(end.Add(5*time.Second), ok, bad, alone, holders)
		if len(w.found) != 1 {
			t.Errorf("after six seconds without a stall: %q, want one contradiction", w.found)
		}
	}
}
