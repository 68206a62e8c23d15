package lab

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// pollEvery is the shortest interval between checks of a condition.
const pollEvery = 5 * time.Millisecond

// Await polls a condition until it returns nil. If ctx ends first, Await returns the last error of the
// condition.
func Await(ctx context.Context, what string, condition func(context.Context) error) error {
	began := time.Now()
	for {
		checkBegan := time.Now()
		err := condition(ctx)
		if err == nil {
			return nil
		}
		pause := retry.PollPause(time.Since(checkBegan), time.Since(began))
		pause = max(pause, pollEvery)
		if cause := syncx.Sleep(ctx, pause); cause != nil {
			return fmt.Errorf("waiting for %s: %w: %w", what, cause, err)
		}
	}
}

// AwaitState waits until the node reports that its routers are in a state, such as "master", and returns
// its status. It returns an error if the supervisor has ended.
func (n *Node) AwaitState(ctx context.Context, state vrrpstate.State) (api.Status, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var last api.Status
	err := Await(ctx, fmt.Sprintf("%s to be %s", n.Name, state), func(ctx context.Context) error {
		if !n.Running() {
			cause := errors.Join(ErrNotRunning, n.exitError())
			cancel(fmt.Errorf("haldir run on %s: %w", n.Name, cause))
		}
		status, err := n.Status(ctx)
		if err != nil {
			return err
		}
		last = status
		return InState(status, state)
	})
	return last, err
}

// AwaitWell waits until every director reports a healthy pair.
func (c *Cluster) AwaitWell(ctx context.Context) error {
	for _, n := range c.Nodes(KindDirector) {
		err := Await(ctx, n.Name+" to report a healthy pair", func(ctx context.Context) error {
			status, err := n.Status(ctx)
			if err == nil && !status.Pair.Well() {
				err = errors.New(status.Pair.Text)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// InState returns an error unless the status has virtual routers, and all are in the state.
func InState(status api.Status, state vrrpstate.State) error {
	if len(status.Routers) == 0 {
		return errors.New("it has no virtual router")
	}
	for _, r := range status.Routers {
		if r.State != state {
			return fmt.Errorf("router %s is %s (%s) %s", r.Name, r.State, r.Reason, r.Problem)
		}
	}
	return nil
}

// exitError returns the error of a supervisor that is not running, if it has ever run.
func (n *Node) exitError() error {
	if n.Director == nil {
		return nil
	}
	return n.Director.err
}

// AwaitServing waits until the node is master, and has all real servers in its pool.
func (n *Node) AwaitServing(ctx context.Context) error {
	if _, err := n.AwaitState(ctx, "master"); err != nil {
		return err
	}
	if !n.cluster.Spec.Balances() {
		return nil
	}
	return n.AwaitPool(ctx, n.cluster.Spec.PoolSize())
}

// AwaitPool waits until each service in the node's kernel contains the given number of real servers.
func (n *Node) AwaitPool(ctx context.Context, size int) error {
	what := fmt.Sprintf("%d real servers in every service on %s", size, n.Name)
	return Await(ctx, what, func(ctx context.Context) error {
		status, err := n.Status(ctx)
		if err != nil {
			return err
		}
		for _, s := range status.Services {
			inPool := 0
			for _, r := range s.Real {
				if r.Weight != nil && *r.Weight > 0 {
					inPool++
				}
			}
			loaded := s.Loaded != nil && *s.Loaded
			if !loaded || inPool != size {
				return fmt.Errorf("service %s has %d", s.Name, inPool)
			}
		}
		return nil
	})
}
