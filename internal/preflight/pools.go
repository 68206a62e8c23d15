package preflight

import (
	"context"
	"log/slog"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
)

// Progress counts the health checks that Pools has to run, has finished, and has seen fail.
type Progress struct{ All, Done, Failed int }

// Pools runs the real servers' health checks once from this host, and returns every real server and whether it would be
// in its pool. Checks that need a running daemon's IPVS table count as inconclusive. It calls report after each check.
func Pools(
	ctx context.Context, cfg *config.Config, log *slog.Logger, report func(Progress),
) ([]desired.Candidate, error) {
	probes := desired.NewProbes(cfg)
	here, elsewhere := probes.Here()
	health := make(map[string]healthcheck.Verdict)
	for _, t := range elsewhere {
		skipped := healthcheck.Result{
			Outcome: healthcheck.Inconclusive,
			Reason:  healthcheck.ReasonCannot,
			Detail:  "this check needs the IPVS of a running director: see haldir status there",
		}
		health[t.ID] = desired.FirstVerdict(t, skipped, 0 /* took */)
	}
	progress := Progress{All: len(here)}
	err := healthcheck.Once(ctx, here, log, func(t healthcheck.Target, r healthcheck.Result, took time.Duration) {
		health[t.ID] = desired.FirstVerdict(t, r, took)
		progress.Done++
		if r.Outcome == healthcheck.Fail {
			progress.Failed++
		}
		report(progress)
	})
	return desired.Preview(cfg, probes, health), err
}
