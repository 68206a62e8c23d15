package handover

import (
	"context"
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

// shutdownTimeout is how long anycast addresses stay withdrawn for a shutdown of the host. If haldir still runs after
// that time, there was no shutdown, and it offers them again.
const shutdownTimeout = 5 * time.Minute

// ShutDown prepares a shutdown of the host. It withdraws the anycast addresses, hands over the virtual routers, and
// returns when the routers have had their time to follow the withdrawal.
func (p *Procedures) ShutDown(ctx context.Context, request api.FailoverRequest) (api.FailoverResult, error) {
	result := api.FailoverResult{Done: true, By: api.CallerOf(ctx), Handovers: []api.Handover{}}
	s, err := p.runningSnapshot(ctx)
	if err != nil {
		return api.FailoverResult{}, err
	}
	if len(s.Config.Anycast) > 0 {
		if err := p.node.Withdraw(ctx, s.Now.Add(shutdownTimeout)); err != nil {
			return api.FailoverResult{}, fmt.Errorf("withdrawing the anycast addresses: %w", err)
		}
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

// withdrawn reports whether no anycast address is offered or lingers.
func withdrawn(s Snapshot) bool {
	for _, offer := range s.Offers {
		lingers := !offer.Until.IsZero()
		if offer.State == api.AnycastOffered || lingers {
			return false
		}
	}
	return true
}
