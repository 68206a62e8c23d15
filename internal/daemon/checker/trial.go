package checker

import (
	"context"
	"log/slog"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/systemca"
	"github.com/haldir-lb/haldir/internal/track"
)

const (
	// TrialTimeout is the longest that a trial takes. It leaves time for two checks that time out with the default
	// settings.
	TrialTimeout = 5 * time.Second
	// A check only fails a trial if it fails as often in a row as its fall setting says, or until the time is up. Either
	// way it takes at least trialFall failures, so that one lost packet decides nothing.
	trialFall  = 2
	trialPause = 500 * time.Millisecond // between those attempts
)

// try runs health checks until each has passed, failed or turned out to be inconclusive, or until TrialTimeout. It
// returns the verdicts of those that passed or failed, by target ID. The checks get a Runner of their own, so they have
// no effect on the verdicts of the running config.
func try(ctx context.Context, targets []healthcheck.Target) map[string]healthcheck.Verdict {
	decided := make(map[string]healthcheck.Verdict)
	pending := make(map[string]bool, len(targets))
	for i := range targets {
		t := &targets[i]
		t.Fall = max(t.Fall, trialFall)
		t.EveryDoubt = trialPause
		pending[t.ID] = true
	}

	ctx, cancel := context.WithTimeout(ctx, TrialTimeout)
	defer cancel()
	record := func(v healthcheck.Verdict) {
		if !pending[v.ID] {
			return
		}
		if v.Falling > 0 {
			if v.Falling >= trialFall { // this stands unless a later attempt says otherwise
				v.Status = healthcheck.Down
				decided[v.ID] = v
			}
			return
		}
		delete(pending, v.ID)
		delete(decided, v.ID)
		if v.Status != healthcheck.Unknown {
			decided[v.ID] = v
		}
		if len(pending) == 0 {
			cancel()
		}
	}
	runner := newRunner(&track.Servers{Publishes: facts.IsPublished}, record, slog.New(slog.DiscardHandler))
	runner.Review(newOverload().review)
	runner.Set(targets, nil)
	_ = runner.Run(systemca.InDaemon(ctx)) // it calls record in this goroutine
	return decided
}
