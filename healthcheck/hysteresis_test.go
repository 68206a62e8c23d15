package healthcheck

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestHysteresisChangesAtTheThresholds(t *testing.T) {
	// Each pair is a check that passes (p) or fails (f), and the status after it: up (U), down (D) or unknown (?).
	tests := []struct {
		name       string
		rise, fall int
		story      string
	}{
		{"a first success is enough", 3, 3, "pU"},
		{"a first failure says nothing yet", 2, 3, "f? f? fD"},
		{"unknown takes a success before the fall'th failure", 2, 3, "f? f? pU"},
		{"down at the fall'th consecutive failure", 1, 3, "pU fU fU fD"},
		{"a success starts the count again", 1, 2, "pU fU pU fU pU fU fD"},
		{"up at the rise'th consecutive success", 3, 1, "fD pD pD pU"},
		{"a failure starts the count again", 2, 1, "fD pD fD pD pU"},
		{"thresholds of one follow every check", 1, 1, "fD pU fD pU"},
		{"thresholds below one count as one", 0, -1, "fD pU fD"},
	}
	letters := map[byte]Status{'?': Unknown, 'U': Up, 'D': Down}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var h Hysteresis
			pairs := strings.Fields(tt.story)
			for i, pair := range pairs {
				passed := pair[0] == 'p'
				want := letters[pair[1]]
				h = h.Next(passed, tt.rise, tt.fall)
				if h.Status != want {
					t.Fatalf("after %q: status = %s, want %s", pairs[:i+1], h.Status, want)
				}
			}
		})
	}
}

// The expected status is computed from the whole history, not from counters.
func TestHysteresisEqualsItsDefinition(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rise := rapid.IntRange(1, 5).Draw(t, "rise")
		fall := rapid.IntRange(1, 5).Draw(t, "fall")
		checks := rapid.SliceOfN(rapid.Bool(), 0, 60).Draw(t, "checks")
		var h Hysteresis
		want, judged := Unknown, false
		for i, ok := range checks {
			h = h.Next(ok, rise, fall)

			streak := 0 // the number of equal results in a row, counted back from this one
			for j := i; j >= 0 && checks[j] == ok; j-- {
				streak++
			}
			successSuffices := !judged || want == Up || streak >= rise
			switch {
			case ok && successSuffices:
				want, judged = Up, true
			case !ok && streak >= fall:
				want, judged = Down, true
			}
			if h.Status != want {
				t.Fatalf("after %v with rise %d, fall %d: status = %s, want %s", checks[:i+1], rise, fall, h.Status, want)
			}
			mayBeRising := h.Status == Down && h.Rising < rise
			if h.Rising != 0 && !mayBeRising {
				t.Fatalf("rising = %d of %d while %s", h.Rising, rise, h.Status)
			}
			mayBeFalling := h.Status != Down && h.Falling < fall
			if h.Falling != 0 && !mayBeFalling {
				t.Fatalf("falling = %d of %d while %s", h.Falling, fall, h.Status)
			}
		}
	})
}

func TestHysteresisStartsFromAnyStatus(t *testing.T) {
	tests := []struct {
		name string
		from Hysteresis
		ok   bool
		want Hysteresis
	}{
		{
			name: "the zero value is unknown",
			from: Hysteresis{},
			ok:   false,
			want: Hysteresis{Status: Unknown, Falling: 1},
		},
		{
			name: "a status of another program is unknown",
			from: Hysteresis{Status: "fine"},
			ok:   false,
			want: Hysteresis{Status: Unknown, Falling: 1},
		},
		{
			name: "one step from down",
			from: Hysteresis{Status: Up, Falling: 2},
			ok:   false,
			want: Hysteresis{Status: Down},
		},
		{
			name: "one step from up",
			from: Hysteresis{Status: Down, Rising: 1},
			ok:   true,
			want: Hysteresis{Status: Up},
		},
		{
			name: "a count beyond the threshold, which was higher before",
			from: Hysteresis{Status: Down, Rising: 7},
			ok:   true,
			want: Hysteresis{Status: Up},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			const rise, fall = 2, 3
			if got := tt.from.Next(tt.ok, rise, fall); got != tt.want {
				t.Errorf("Next(%v) = %+v, want %+v", tt.ok, got, tt.want)
			}
		})
	}
}
