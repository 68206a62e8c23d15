package handover

import (
	"context"
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

// shutdownTimeout is how long anycast VIPs stay withdrawn for a host shutdown. If haldir is still running after that,
// the shutdown evidently didn't happen, so it offers them again.
const shutdownTimeout = 5 * time.Minute

// ShutDown prepares for the host to shut down. It withdraws the anycast VIPs, hands over the virtual routers, and then
// waits for the anycast linger, which gives the network's routers time to react to the withdrawal.
func (p *Procedures) ShutDown(ctx context.Context, request api.FailoverRequest) (api.FailoverResult, error) {
	result := api.FailoverResult{Done: true, By: api.CallerOf(ctx), Handovers: []api.Handover{}}
	s, err := p.runningSnapshot(ctx)
	if err != nil {
		return api.FailoverResult{}, err
	}
	if err := p.node.Withdraw(ctx, s.Now.Add(shutdownTimeout)); err != nil {
		return api.FailoverResult{}, fmt.Errorf("preparing for the shutdown: %w", err)
	}
	if len(s.Routers) > 0 {
		result, err = p.Failover(ctx, request)
		if err != nil {
			return result, err
		}
	}
	if _, err := p.await(ctx, withdrawn); err != nil {
		return result, fmt.Errorf("waiting for the end of the linger: %w", err)
	}
	return result, nil
}

// withdrawn reports whether all anycast VIPs are withdrawn and have finished lingering.
func withdrawn(s Snapshot) bool {
	for _, offer := range s.Offers {
		lingers := !offer.Until.IsZero()
		if offer.State == api.AnycastOffered || lingers {
			return false
		}
	}
	return true
}
