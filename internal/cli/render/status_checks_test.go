package render

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

func TestRenderChecks(t *testing.T) {
	now := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	recent := api.MillisecondsOf(740 * time.Millisecond)
	share := 50
	report := api.ChecksReport{
		At:      now,
		Unknown: "the checker does not answer",
		Checks: []api.CheckReport{{
			CheckStatus: api.CheckStatus{
				Target:   "http 192.0.2.11:80",
				Health:   "down",
				Stale:    true,
				Since:    ago(time.Minute),
				Checked:  &recent,
				Reason:   "unexpected status",
				Detail:   "status 503",
				Duration: api.MillisecondsOf(1234 * time.Microsecond),
				Rising:   1,
				Falling:  2,
				Flapping: 8,
				Share:    &share,
			},
			Services: []string{"web", "shop"},
			History: []api.CheckRecord{
				{
					First:   ago(time.Hour),
					Last:    ago(time.Minute),
					Count:   1800,
					Outcome: "passed",
					Health:  "up",
					Reason:  "answered as expected",
					Longest: api.MillisecondsOf(20 * time.Millisecond),
				},
				{
					First:   ago(time.Second),
					Last:    ago(time.Second),
					Count:   1,
					Outcome: "failed",
					Health:  "down",
					Reason:  "script failed",
					Detail:  "exit status 3",
					Output:  "a\nb",
					Longest: api.MillisecondsOf(time.Second),
				},
			},
		}},
	}
	want := `http 192.0.2.11:80 down for 1m  used by web, shop
  checked 740ms ago in 1.23ms: unexpected status, status 503
  stale: not confirmed by a recent check
  1 successes in a row
  2 failures in a row
  flapping: needs 8 successes in a row to return
  requests 50% of its weight
  failed                 1×  1s ago                   script failed, exit status 3 (then down, 1s at most)
    | a
    | b
  passed              1800×  1h to 1m ago             answered as expected (then up, 20ms at most)
unknown history: the checker does not answer
`
	if got := Checks(report, noColour); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
	got := Checks(report, inColour)
	if !strings.Contains(got, "\x1b[31;1mdown\x1b[0m") {
		t.Errorf("down is not red:\n%q", got)
	}
}
