package handover

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/answers"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const (
	// roundTimeout is how long a planned step waits for one round of requests to the proxies.
	roundTimeout = answers.ShortestPause + answers.Timeout + time.Second/2
	// answersTimeout is how long it waits for all the rounds that it takes to confirm a difference.
	answersTimeout = answers.Confirmations * answers.Timeout
)

// awaitAnswers makes the nodes request their proxies' pages now, and again for as long as a difference is in doubt. It
// returns a fresh snapshot, or s if there's nothing to compare. It stops waiting as soon as the master fails.
func (p *Procedures) awaitAnswers(ctx context.Context, s Snapshot) (Snapshot, error) {
	if s.Inputs.Answers.Begun == 0 {
		return s, nil
	}
	if compared, _ := s.Inputs.Facts().AnswersPending(math.MaxInt64); !compared {
		return s, nil
	}
	limited, cancel := context.WithTimeout(ctx, answersTimeout)
	defer cancel()
	for range answers.Confirmations {
		if inDoubt := p.awaitRound(limited); !inDoubt {
			break
		}
	}
	return p.runningSnapshot(ctx)
}

// awaitRound waits for one fresh round, and reports whether it has left a difference in doubt.
func (p *Procedures) awaitRound(ctx context.Context) (inDoubt bool) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	round, err := p.node.AskProxies(ctx)
	if err != nil {
		return false
	}
	_, err = p.await(ctx, func(s Snapshot) bool {
		var unfinished bool
		unfinished, inDoubt = s.Inputs.Facts().AnswersPending(round)
		return !unfinished || s.Stopping
	})
	return inDoubt && err == nil
}

// answeringWithErrors returns those of the routers for which this node's proxy answers with errors, unlike another's.
func (j judge) answeringWithErrors(routers []config.VRRP) []config.VRRP {
	return slicesx.Filter(routers, func(v config.VRRP) bool {
		return j.facts.AnswersWithErrors(j.facts.Router(v.Name), j.Config.Node)
	})
}

// orderPlannedLinger orders the linger that a plan asks for; see orderLinger.
func (p *Procedures) orderPlannedLinger(ctx context.Context, s *Snapshot, plan plan) (done func(), err error) {
	if plan.linger != nil || len(plan.failing) == 0 {
		return p.orderLinger(ctx, s, slices.Concat(plan.give, plan.take), s.masterOf, plan.linger)
	}
	// Clients with a keep-alive connection would keep getting errors for as long as it lingers.
	done, err = p.orderLinger(ctx, s, plan.failing, s.masterOf, new(api.Milliseconds(0)))
	if err != nil { // the operator didn't ask for this, and a handover with a linger is better than none
		p.env.Log.Warn("cannot skip the linger for a proxy that answers with errors", "error", err)
		return func() {}, ctx.Err()
	}
	return done, nil
}
