package healthcheck

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestOnceChecksEachTargetOneTime(t *testing.T) {
	answers := listen(t, discard)
	refuses := refusing(t)
	var targets []Target
	want := map[string]Reason{"bad": ReasonInvalid}
	for i := range 3 * onceLimit {
		good := target(fmt.Sprint("good ", i))
		bad := target(fmt.Sprint("bad ", i))
		good.Address = answers
		bad.Address = refuses
		good.Timeout = testenv.Patience
		bad.Timeout = testenv.Patience
		targets = append(targets, good, bad)
		want[good.ID] = ReasonConnected
		want[bad.ID] = ReasonRefused
	}
	invalid := target("bad", func(t *Target) { t.Type = "pigeon" })
	targets = append(targets, invalid)
	got := make(map[string]Reason)
	record := func(t Target, r Result, _ time.Duration) {
		if _, twice := got[t.ID]; twice {
			r.Reason = "told twice"
		}
		got[t.ID] = r.Reason
	}
	err := Once(t.Context(), targets, slog.New(slog.DiscardHandler), record)
	if err != nil || len(got) != len(want) {
		t.Errorf("results for %d of %d targets (%v)", len(got), len(want), err)
	}
	for id, reason := range want {
		if got[id] != reason {
			t.Errorf("%s: %q, want %q", id, got[id], reason)
		}
	}
}

func TestOnceEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	slow := target("slow", func(t *Target) { t.Timeout = time.Hour })
	slow.Address = serveTCP(t, silent)
	err := Once(ctx, []Target{slow}, slog.New(slog.DiscardHandler), func(Target, Result, time.Duration) {
		t.Error("got the result of an interrupted check")
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("error %v, want %v", err, context.Canceled)
	}
}
