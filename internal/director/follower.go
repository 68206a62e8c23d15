package director

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/desired"
	"github.com/haldir-lb/haldir/internal/follow"
)

// follower makes something outside of the kernel follow the role of a virtual router: the addresses
// of a cloud, or units of systemd.
type follower struct {
	follow.Task
	block config.VRRP
	stop  context.CancelFunc // interrupts the running action
}

// followRoles starts the actions that are due for addresses of clouds and units of systemd.
func (d *Director) followRoles(now time.Time) {
	if d.roles.stale { // the host comes first
		d.update()
		return
	}
	d.due.follow = time.Time{}
	d.followWithAddresses(now)
	d.followWithUnits(now)
}

// followAgain makes followRoles run again at a time, unless that has passed.
func (d *Director) followAgain(at, now time.Time) {
	if now.Before(at) {
		d.due.follow = desired.Earlier(d.due.follow, at)
	}
}

// since returns when a condition became true: at the time before if it already was, or now. It is zero if the condition is false.
func since(before time.Time, condition bool, now time.Time) time.Time {
	switch {
	case !condition:
		return time.Time{}
	case before.IsZero():
		return now
	}
	return before
}

// act runs the action of a follower in the background if one is due. Then it calls ended on the loop; before is the task
// without the result of the action. An action that reaches the goal Here waits until the host is in its desired state, because
// clients may connect as soon as it has ended.
func (d *Director) act(f *follower, now time.Time, run func(context.Context, follow.Action) (problem string, lost bool), ended func(before follow.Task, lost bool)) {
	action := f.Next(now)
	if action == follow.None {
		d.followAgain(f.Due, now)
		return
	}
	ctx, stop := context.WithCancel(d.background)
	generation, ready := d.generation, action == follow.Apply && f.Goal() == follow.Here
	f.stop = stop
	d.parts.Go(func() {
		defer stop()
		if ready {
			_, _ = d.awaitHost(ctx, generation, settleBound) // the status shows errors
		}
		problem, lost := run(ctx, action)
		_ = d.do(d.background, func() {
			now, before := time.Now(), f.Task
			f.Done(problem, lost, now)
			ended(before, lost)
			d.followRoles(now)
			d.roles.wake()
			d.sendToPeers(now)
		})
	})
}
