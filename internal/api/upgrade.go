package api

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// UpgradeResult holds the reason why an upgrade was refused, if it was.
type UpgradeResult struct {
	Refused string `json:"refused"` // the reason if nothing was changed
}

// Upgrade switches the daemon to the program on disk. An empty result means that the upgrade has started. The
// director is replaced first, which closes the connection. Status then shows the progress.
func (c *Client) Upgrade(ctx context.Context) (UpgradeResult, error) {
	r, err := post[UpgradeResult](ctx, c, "upgrade", nil)
	if _, disconnected := errors.AsType[disconnectError](err); disconnected {
		err = nil // the director was replaced before it could respond
	}
	return r, err
}

// upgradePoll is how often to check whether an upgrade has ended.
const upgradePoll = 50 * time.Millisecond

// RefusedError is the reason why an upgrade was refused.
type RefusedError string

func (e RefusedError) Error() string { return "refused, nothing was changed: " + string(e) }

// GoOn switches the daemon to the program on disk and waits until that is done. It returns the status before
// and after. If the upgrade is refused, the error is a RefusedError.
func (c *Client) GoOn(ctx context.Context) (before, after Status, err error) {
	if before, err = c.Status(ctx); err != nil {
		return before, before, err
	}
	after, err = c.upgradeAndWait(ctx, before)
	return before, after, err
}

// upgradeAndWait requests an upgrade and waits until the supervisor has been replaced, which is the last step.
func (c *Client) upgradeAndWait(ctx context.Context, before Status) (Status, error) {
	result, err := c.Upgrade(ctx)
	if err != nil {
		return before, err
	}
	if result.Refused != "" {
		return before, RefusedError(result.Refused)
	}

	oldStart := before.Process(supervisor.Supervisor).Since
	oldRestarts := before.Process(supervisor.Director).Restarts
	for {
		status, statusErr := c.Status(ctx)
		switch {
		case statusErr != nil: // the director is being replaced
		case status.UpgradeProblem != "":
			return status, errors.New("haldir " + status.Release + " is still running: " + status.UpgradeProblem)
		default:
			start := status.Process(supervisor.Supervisor).Since
			replaced := !start.IsZero() && !start.Equal(oldStart)
			statesKnown := !slices.ContainsFunc(status.Routers, stateUnknown)
			if replaced && statesKnown {
				return status, nil
			}
			if status.Process(supervisor.Director).Restarts > oldRestarts {
				// The director died, perhaps before it had passed the request on. Repeating the request does no harm.
				return c.upgradeAndWait(ctx, status)
			}
		}
		if syncx.Sleep(ctx, upgradePoll) != nil {
			timedOut := errors.New("the upgrade did not finish in time: see haldir status")
			return status, errors.Join(timedOut, statusErr)
		}
	}
}

// stateUnknown reports whether the director does not know the state of a virtual router yet.
func stateUnknown(r RouterStatus) bool { return r.State == vrrpstate.Unknown }
