package track

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/healthcheck"
)

// ReasonSilent means that no host on the segment has the address.
const ReasonSilent healthcheck.Reason = "no answer"

// Neighbour passes if a host on the segment answers for the target's address, by ARP or IPv6 neighbor discovery. This
// host needs no address there, and no route.
type Neighbour struct {
	Interface string `json:"interface"`
}

func (n Neighbour) checker(*Servers) (healthcheck.Checker, error) {
	if n.Interface == "" {
		return nil, errors.New("interface: is missing")
	}
	return func(ctx context.Context, now time.Time, t healthcheck.Target) healthcheck.Result {
		wait := t.Timeout
		if until, ok := ctx.Deadline(); ok {
			// Leave some time to report the result before the deadline.
			remaining := until.Sub(now)
			wait = remaining * 9 / 10
		}
		answer, found, err := arp.Reach(ctx, n.Interface, t.Address.Addr(), wait)
		switch {
		case found:
			return healthcheck.Result{
				Outcome: healthcheck.Pass,
				Reason:  healthcheck.ReasonAnswered,
				Detail:  answer.MAC.String(),
			}
		case errors.Is(err, context.Canceled):
			return inconclusive(err)
		case err != nil && !errors.Is(err, context.DeadlineExceeded):
			// For example, the interface does not exist.
			return healthcheck.Result{
				Outcome: healthcheck.Fail,
				Reason:  healthcheck.ReasonUnreachable,
				Detail:  err.Error(),
			}
		}
		return healthcheck.Result{
			Outcome: healthcheck.Fail,
			Reason:  ReasonSilent,
			Detail:  fmt.Sprintf("of %s on %s", t.Address.Addr(), n.Interface),
		}
	}, nil
}
