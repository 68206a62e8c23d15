package preflight

import (
	"context"
	"log/slog"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
)

// Progress counts the checks of Pools.
type Progress struct{ All, Done, Failed int }

// Pools runs every check of a configuration once, from this host. It returns all real servers, and whether each
// would be in its pool. It calls report after each check.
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
