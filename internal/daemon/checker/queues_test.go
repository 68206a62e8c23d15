package checker

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/track"
)

func TestChecksForLifeOnlyFailWhileNobodyIsAccepted(t *testing.T) {
	target := func(at, kind string, spec healthcheck.Spec, every time.Duration) healthcheck.Target {
		return healthcheck.Target{
			Type: kind, Options: healthcheck.Encode(spec), Address: netip.MustParseAddrPort(at),
			Every: every, Timeout: every, Fall: 3,
		}
	}
	anyStatus := healthcheck.HTTP{Expect: healthcheck.HTTPExpect{Status: []healthcheck.StatusRange{healthcheck.AnyStatus}}}
	life := target("127.0.0.1:80", "http", anyStatus, time.Second)
	port := target("127.0.0.1:80", "tcp", healthcheck.TCP{}, 300*time.Millisecond)
	page := target("127.0.0.1:80", "http", healthcheck.HTTP{}, time.Second)
	remote := target("192.0.2.11:80", "http", anyStatus, time.Second)
	const timeout, closed, hangs = healthcheck.ReasonTimeout, healthcheck.ReasonClosed, healthcheck.ReasonHangs
	const never, watch, slowly = 0, 750 * time.Millisecond, 1900 * time.Millisecond
	tests := map[string]struct {
		target    healthcheck.Target
		reason    healthcheck.Reason
		queue     track.Queue // Moved stands for one client every 1.9 s
		clients   bool
		downAfter time.Duration
		downWith  healthcheck.Reason
	}{
		"a slow server":                      {life, timeout, track.Moved, false, never, ""},
		"its port":                           {port, timeout, track.Moved, false, never, ""},
		"a hung server":                      {life, timeout, track.Stuck, false, 3 * time.Second, hangs},
		"a full port":                        {port, timeout, track.Stuck, false, 2700 * time.Millisecond, hangs},
		"a server that doesn't answer":       {life, timeout, track.Empty, false, 3 * time.Second, timeout},
		"a firewall":                         {port, timeout, track.Empty, false, 900 * time.Millisecond, timeout},
		"a full server without a linger":     {life, timeout, track.Spared, false, never, ""},
		"a full port without a linger":       {port, timeout, track.Spared, false, never, ""},
		"a server that turns the check away": {life, closed, track.Empty, true, never, ""},
		"one that turns everybody away":      {life, closed, track.Empty, false, 3 * time.Second, closed},
		"a slow server's health page":        {page, timeout, track.Moved, false, 3 * time.Second, timeout},
		"a slow server on another host":      {remote, timeout, track.Moved, false, 3 * time.Second, timeout},
	}
	for name, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			q := &queues{ports: map[uint16]*portQueue{}, hasClients: func(context.Context) bool { return test.clients }}
			q.awaitAccept = func(ctx context.Context, _ uint16, _ time.Time) (track.Queue, error) {
				wait := map[track.Queue]time.Duration{track.Moved: slowly, track.Stuck: watch, track.Spared: watch}
				select {
				case <-time.After(wait[test.queue]):
				case <-ctx.Done():
				}
				return test.queue, ctx.Err()
			}
			state := healthcheck.Hysteresis{Status: healthcheck.Up}
			var downAfter time.Duration
			var downWith healthcheck.Reason
			for began := time.Now(); time.Since(began) < time.Minute && state.Status == healthcheck.Up; {
				time.Sleep(test.target.Every)
				r := q.review(t.Context(), time.Now(), test.target, healthcheck.Result{Outcome: healthcheck.Fail, Reason: test.reason})
				if r.Outcome != healthcheck.Moot {
					state = state.Next(r.Outcome == healthcheck.Pass, 1, test.target.Fall)
				}
				if state.Status == healthcheck.Down {
					downAfter, downWith = time.Since(began), r.Reason
				}
			}
			if downAfter != test.downAfter || downWith != test.downWith {
				t.Errorf("%s: down after %v with %q, want %v and %q", name, downAfter, downWith, test.downAfter, test.downWith)
			}
		})
	}
}
