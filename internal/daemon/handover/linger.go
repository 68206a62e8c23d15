package handover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/linger"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// orderTimeout is how long the other nodes have to confirm a command's linger. It allows for a lost message.
const orderTimeout = 5 * time.Second

// validateLinger checks the linger of a request, which may be nil.
func validateLinger(duration *api.Milliseconds) error {
	if duration != nil && (*duration < 0 || *duration > api.MillisecondsOf(config.MaxLinger)) {
		return api.Invalid("--linger must be between 0s and %gh", config.MaxLinger.Hours())
	}
	return nil
}

// OrderLinger sets the linger for the virtual routers that the named node is about to give up, and for the connections
// that are already finishing there. It's for "maintenance on", and does nothing if duration is nil. Call done once the
// node has handed over.
func (p *Procedures) OrderLinger(
	ctx context.Context, node string, duration *api.Milliseconds,
) (done func(), err error) {
	if duration == nil {
		return func() {}, nil
	}
	s, err := p.runningSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	routers := slicesx.Filter(s.Routers, func(v config.VRRP) bool {
		return s.masterOf(v) == node || s.Lingers.LingersOn(s.View, &v, node)
	})
	return p.orderLinger(ctx, &s, routers, func(config.VRRP) string { return node }, duration)
}

// masterOf returns the name of v's master, or "" if that's unknown.
func (s *Snapshot) masterOf(v config.VRRP) string {
	if s.IsMaster(v) {
		return s.Config.Node
	}
	source := s.Roles[v.Name].Master
	if !source.IsValid() {
		return ""
	}
	name, _ := eligibility.Advertiser(s.View, v.Name, source)
	return name
}

// orderLinger replaces the configured linger of the given virtual routers until done is called, and waits until the
// other nodes are ready for that. oldMaster names the node whose connections are meant. It does nothing if duration is
// nil, and skips routers that can never linger unless that leaves none.
func (p *Procedures) orderLinger(
	ctx context.Context, s *Snapshot, routers []config.VRRP, oldMaster func(config.VRRP) string,
	duration *api.Milliseconds,
) (done func(), err error) {
	if duration == nil || len(routers) == 0 {
		return func() {}, nil
	}
	able := slicesx.Filter(routers, func(v config.VRRP) bool { return s.Config.LingerObstacle(v) == "" })
	orders := make(linger.Orders)
	for _, v := range able {
		order := peermsg.LingerOrder{ID: s.Now.UnixMicro(), Node: oldMaster(v), For: duration.Duration()}
		orders[config.Block(v.Name)] = order
	}
	check := func(s Snapshot) (pending error) {
		for _, v := range able {
			err := linger.CheckOrder(s.View, &v, orders[config.Block(v.Name)])
			if errors.Is(err, linger.ErrUnconfirmed) {
				pending = err
			} else if err != nil {
				return err
			}
		}
		return pending
	}

	err = check(*s)
	if len(able) == 0 && *duration > 0 {
		err = fmt.Errorf("%s doesn't allow it, because %s", routers[0].Name, s.Config.LingerObstacle(routers[0]))
	}
	if err != nil && !errors.Is(err, linger.ErrUnconfirmed) {
		return nil, cannotLinger(err)
	}
	if done, err = p.node.OrderLinger(ctx, orders); err != nil {
		return nil, cannotLinger(err)
	}
	limited, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	err = context.Canceled // unless there's time for a check
	_, _ = p.await(limited, func(s Snapshot) bool {
		err = check(s)
		return !errors.Is(err, linger.ErrUnconfirmed)
	})
	if err != nil {
		done()
		return nil, cannotLinger(err)
	}
	return done, nil
}

func cannotLinger(why error) error {
	return fmt.Errorf("nothing was changed, because --linger can't be used: %w", why)
}

// awaitYielded waits up to orderTimeout until no other node claims to be master of a virtual router that this node has
// taken. An order has to last until then, or the old master would use its configured linger.
func (p *Procedures) awaitYielded(ctx context.Context, taken []config.VRRP) {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	_, _ = p.await(ctx, func(s Snapshot) bool {
		contested := func(v config.VRRP) bool {
			claims := func(other peermsg.Peer) bool { return other.Router(v.Name).State == vrrpstate.Master }
			return s.IsMaster(v) && slices.ContainsFunc(s.Alive(), claims)
		}
		return !slices.ContainsFunc(taken, contested)
	})
}
