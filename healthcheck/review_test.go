package healthcheck

import (
	"context"
	"log/slog"
	"net/netip"
	"testing"
	"time"
)

func TestReviewedFailureChangesNoStatus(t *testing.T) {
	verdicts := make(chan Verdict, 1)
	sink := func(v Verdict) { verdicts <- v }
	r := NewRunner(sink, slog.New(slog.DiscardHandler))
	fails := func(context.Context, time.Time, Target) Result { return failure(ReasonTimeout, "") }
	build := func(Options) (Checker, error) { return fails, nil }
	r.Extend(map[string]func(Options) (Checker, error){"fails": build})
	r.Review(func(_ time.Time, t Target, failure Result) Result {
		return Result{
			Outcome: Inconclusive,
			Reason:  ReasonResources,
			Detail:  t.ID + " " + string(failure.Reason),
		}
	})
	target := Target{
		ID:      "a",
		Type:    "fails",
		Address: netip.MustParseAddrPort("127.0.0.1:1"),
		Every:   time.Second,
		Timeout: time.Minute,
		Rise:    1,
		Fall:    1,
	}
	known := map[string]Verdict{"a": {ID: "a", Status: Up}}
	r.Set([]Target{target}, known)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		defer close(verdicts)
		_ = r.Run(ctx)
	}()
	for v := range verdicts {
		if v.Checked.IsZero() {
			continue
		}
		if v.Status != Up || !v.Warning || v.Detail != "a timeout" {
			t.Errorf("got %+v, want a target that is up, with the warning of the review", v)
		}
		cancel()
	}
}
