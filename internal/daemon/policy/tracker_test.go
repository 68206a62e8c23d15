package policy

import (
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
)

var proxy = config.Tracker{
	Kind:    config.TrackCheck,
	Address: netip.MustParseAddr("127.0.0.1"),
	Check:   &config.Check{Every: time.Second, Timeout: time.Second, Fall: 3},
}

// seen is a verdict, some time after the previous one.
type seen struct {
	after   time.Duration
	verdict healthcheck.Verdict
	master  bool
}

var (
	timedOut = healthcheck.Verdict{Status: healthcheck.Down, Reason: healthcheck.ReasonTimeout}
	refused  = healthcheck.Verdict{Status: healthcheck.Down, Reason: healthcheck.ReasonRefused}
	rising   = healthcheck.Verdict{Status: healthcheck.Down, Reason: healthcheck.ReasonAnswered, Rising: 1}
	passed   = healthcheck.Verdict{Status: healthcheck.Up, Reason: healthcheck.ReasonAnswered}
	slow     = healthcheck.Verdict{Status: healthcheck.Up, Reason: healthcheck.ReasonAnswered, Duration: 3 * time.Second}
	cannot   = healthcheck.Verdict{Status: healthcheck.Up, Reason: healthcheck.ReasonCannot}
)

func watch(t config.Tracker, all []seen) (m Tracker, now time.Time) {
	now = noon
	for _, s := range all {
		now = now.Add(s.after)
		s.verdict.Checked = now
		m = m.Next(t, s.verdict, s.master, now)
	}
	return m, now
}

func TestOnlyAPeakMakesATrackerPatient(t *testing.T) {
	const second, usual, patient = time.Second, time.Second, 8 * time.Second
	peak := func(then ...seen) []seen {
		return append([]seen{{0, timedOut, true}, {3 * second, rising, false}, {second, passed, false}}, then...)
	}
	slowAgain := seen{9 * time.Minute, slow, true}
	restart := []seen{{0, timedOut, true}, {second, refused, false}, {second, passed, false}}
	gateway := proxy
	gateway.Kind = config.TrackPing
	tests := map[string]struct {
		tracker config.Tracker
		seen    []seen
		timeout time.Duration
		slow    bool
	}{
		"a first hang":            {proxy, []seen{{0, timedOut, true}}, usual, false},
		"a peak":                  {proxy, peak(), patient, true},
		"after the peak":          {proxy, peak(seen{time.Minute, passed, true}), patient, false},
		"long after it":           {proxy, peak(seen{patienceLasts, passed, true}), usual, false},
		"a peak that continues":   {proxy, peak(slowAgain, slowAgain), patient, true},
		"a hang that lasts":       {proxy, []seen{{0, timedOut, true}, {peakRecovery, passed, false}}, usual, false},
		"a restart after a hang":  {proxy, restart, usual, false},
		"a crash":                 {proxy, []seen{{0, refused, true}, {second, passed, false}}, usual, false},
		"timeouts on a backup":    {proxy, []seen{{0, timedOut, false}, {second, passed, false}}, usual, false},
		"timeouts of the gateway": {gateway, peak(), usual, false},
	}
	for name, test := range tests {
		m, now := watch(test.tracker, test.seen)
		if got := m.Timeout(test.tracker); got != test.timeout || m.Slow(now) != test.slow {
			t.Errorf("%s: timeout %v, slow: %v; want %v, %v", name, got, m.Slow(now), test.timeout, test.slow)
		}
	}
}

func TestPatienceNeverShortensATimeout(t *testing.T) {
	generous := proxy
	generous.Check = &config.Check{Every: time.Minute, Timeout: 20 * time.Second, Fall: 3}
	if got := (Tracker{SlowAt: noon}).Timeout(generous); got != 20*time.Second {
		t.Errorf("timeout %v, want the configured 20s", got)
	}
}

func TestTrackerHasNoResultOnlyAfterALongTime(t *testing.T) {
	rare := proxy
	rare.Check = &config.Check{Every: time.Minute, Fall: 3}
	tests := map[string]struct {
		tracker config.Tracker
		seen    []seen
		want    bool
	}{
		"a moment":          {proxy, []seen{{0, cannot, true}, {time.Second, cannot, true}}, false},
		"half a minute":     {proxy, []seen{{0, cannot, true}, {noResultAfter, cannot, true}}, true},
		"a result between":  {proxy, []seen{{0, cannot, true}, {0, passed, true}, {noResultAfter, cannot, true}}, false},
		"one check of many": {rare, []seen{{0, cannot, true}, {noResultAfter, cannot, true}}, false},
	}
	for name, test := range tests {
		if m, now := watch(test.tracker, test.seen); m.NoResult(test.tracker, now) != test.want {
			t.Errorf("%s: no result: %v", name, !test.want)
		}
	}
}
