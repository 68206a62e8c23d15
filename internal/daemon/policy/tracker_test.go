package policy

import (
	"encoding/json"
	"net/netip"
	"slices"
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
	where   circumstances
}

type circumstances struct{ master, otherFails bool }

var (
	onMaster   = circumstances{master: true}
	onBackup   = circumstances{}
	otherFails = circumstances{otherFails: true}
)

var (
	timedOut = healthcheck.Verdict{Status: healthcheck.Down, Reason: healthcheck.ReasonTimeout}
	refused  = healthcheck.Verdict{Status: healthcheck.Down, Reason: healthcheck.ReasonRefused}
	rising   = healthcheck.Verdict{Status: healthcheck.Down, Reason: healthcheck.ReasonAnswered, Rising: 1}
	passed   = healthcheck.Verdict{Status: healthcheck.Up, Reason: healthcheck.ReasonAnswered}
	slow     = healthcheck.Verdict{Status: healthcheck.Up, Reason: healthcheck.ReasonAnswered, Duration: 3 * time.Second}
	cannot   = healthcheck.Verdict{Status: healthcheck.Up, Reason: healthcheck.ReasonCannot}
)

func watch(t config.Tracker, all []seen) (m Tracker, now time.Time) {
	o := Observation{Now: noon}
	for _, s := range all {
		o.Now = o.Now.Add(s.after)
		o.Verdict = s.verdict
		o.Verdict.Checked = o.Now
		o.Master = s.where.master
		if s.where.otherFails {
			o.FailedElsewhere = o.Now
		}
		m = m.Next(t, o)
	}
	return m, o.Now
}

func TestOnlyAPeakMakesATrackerPatient(t *testing.T) {
	const second, usual, patient = time.Second, time.Second, 8 * time.Second
	type steps = []seen
	then := slices.Concat[steps]
	wait := func(d time.Duration) steps { return steps{{d, passed, onBackup}} }
	slowAfter := func(d time.Duration) steps { return steps{{d, slow, onMaster}} }
	hang := steps{{0, timedOut, onMaster}}
	busy := then(hang, steps{{3 * second, rising, onBackup}}, wait(second))
	other := steps{{second, passed, otherFails}}
	peak := then(busy, other)
	bothSlow := steps{{6 * time.Minute, slow, otherFails}, {6 * time.Minute, slow, otherFails}}
	restart := then(hang, steps{{second, refused, onBackup}})
	script := config.Tracker{Kind: config.TrackScript, Check: proxy.Check}
	remote := proxy
	remote.Address = netip.MustParseAddr("192.0.2.11")
	longHang := then(hang, steps{{time.Minute, timedOut, onMaster}})
	gateway := proxy
	gateway.Kind = config.TrackPing
	tests := map[string]struct {
		tracker config.Tracker
		seen    []seen
		timeout time.Duration
		slow    bool
	}{
		"a first hang":           {proxy, hang, usual, false},
		"a move that has helped": {proxy, busy, usual, false},
		"and the same again":     {proxy, then(busy, wait(30*second), busy), usual, false},

		"a peak":                        {proxy, peak, patient, true},
		"that a script notices":         {script, peak, patient, true},
		"that began on the other node":  {proxy, then(other, busy), patient, true},
		"the other node failed earlier": {proxy, then(other, wait(time.Minute), busy), usual, false},
		"the other node fails later":    {proxy, then(busy, wait(55*second), other), usual, false},

		"after the peak":        {proxy, then(peak, wait(time.Minute)), patient, false},
		"a peak that continues": {proxy, then(peak, slowAfter(10*time.Minute-second)), patient, true},
		"beyond ten minutes":    {proxy, then(peak, slowAfter(9*time.Minute), slowAfter(time.Minute)), usual, false},
		"failures in that time": {proxy, then(peak, wait(590*second), peak, wait(5*second), wait(0)), usual, false},
		"the next peak":         {proxy, then(peak, wait(10*time.Minute), peak), patient, true},

		"both nodes stay slow":     {proxy, then(peak, bothSlow), patient, true},
		"until the other recovers": {proxy, then(peak, bothSlow, slowAfter(second)), usual, false},
		"or this one does":         {proxy, then(peak, bothSlow, steps{{10 * time.Minute, passed, otherFails}}), usual, false},

		"a hang that lasts":       {proxy, then(other, hang, wait(time.Minute)), usual, false},
		"on a master that stays":  {proxy, then(longHang, other), usual, false},
		"a restart after a hang":  {proxy, then(restart, other), usual, false},
		"a crash":                 {proxy, then(steps{{0, refused, onMaster}}, other), usual, false},
		"timeouts on a backup":    {proxy, then(steps{{0, timedOut, onBackup}}, other), usual, false},
		"a server elsewhere":      {remote, peak, usual, false},
		"timeouts of the gateway": {gateway, peak, usual, false},
	}
	for name, test := range tests {
		m, now := watch(test.tracker, test.seen)
		if got := m.Timeout(test.tracker); got != test.timeout || m.Slow(now) != test.slow {
			t.Errorf("%s: timeout %v, slow: %v; want %v, %v", name, got, m.Slow(now), test.timeout, test.slow)
		}
	}
}

func TestPatienceOfRelease070ContinuesAndEnds(t *testing.T) {
	var m Tracker
	if err := json.Unmarshal([]byte(`{"slow_at": "2030-01-02T12:00:00Z"}`), &m); err != nil {
		t.Fatal(err)
	}
	patientAfter := func(d time.Duration) bool {
		o := Observation{Now: noon.Add(d), Verdict: slow, Master: true}
		o.Verdict.Checked = o.Now
		m = m.Next(proxy, o)
		return m.Timeout(proxy) > proxy.Check.Timeout
	}
	if !patientAfter(9 * time.Minute) {
		t.Error("the upgrade has ended the patience")
	}
	if patientAfter(10 * time.Minute) {
		t.Error("it lasts for more than ten minutes")
	}
}

func TestPatienceNeverShortensATimeout(t *testing.T) {
	generous := proxy
	generous.Check = &config.Check{Every: time.Minute, Timeout: 20 * time.Second, Fall: 3}
	if got := (Tracker{PatientSince: noon}).Timeout(generous); got != 20*time.Second {
		t.Errorf("timeout %v, want the configured 20s", got)
	}
}

func TestTrackerHasNoResultOnlyAfterALongTime(t *testing.T) {
	rare := proxy
	rare.Check = &config.Check{Every: time.Minute, Fall: 3}
	interrupted := []seen{{0, cannot, onMaster}, {0, passed, onMaster}, {noResultAfter, cannot, onMaster}}
	tests := map[string]struct {
		tracker config.Tracker
		seen    []seen
		want    bool
	}{
		"a moment":          {proxy, []seen{{0, cannot, onMaster}, {time.Second, cannot, onMaster}}, false},
		"half a minute":     {proxy, []seen{{0, cannot, onMaster}, {noResultAfter, cannot, onMaster}}, true},
		"a result between":  {proxy, interrupted, false},
		"one check of many": {rare, []seen{{0, cannot, onMaster}, {noResultAfter, cannot, onMaster}}, false},
	}
	for name, test := range tests {
		if m, now := watch(test.tracker, test.seen); m.NoResult(test.tracker, now) != test.want {
			t.Errorf("%s: no result: %v", name, !test.want)
		}
	}
}
