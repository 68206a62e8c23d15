package director

import (
	"context"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/follow"
)

// follower makes something outside of the kernel follow the role of a virtual router: the addresses
// of a cloud, or systemd units.
type follower struct {
	follow.Task
	block config.VRRP
	stop  context.CancelFunc // interrupts the running action
}

// followRoles starts the actions that are due for cloud addresses and systemd units.
func (d *Director) followRoles(now time.Time) {
	if d.roles.stale { // the host comes first
		d.update()
		return
	}
	d.due.follow = time.Time{}
	d.followWithAddresses(now)
	d.followWithUnits(now)
}

// followAgain makes followRoles run again at the given time, unless that time has passed.
func (d *Director) followAgain(at, now time.Time) {
	if now.Before(at) {
		d.due.follow = desired.Earlier(d.due.follow, at)
	}
}

// since returns the time at which a condition became true, or zero if the condition is false. The argument before is
// the previous result.
func since(before time.Time, condition bool, now time.Time) time.Time {
	switch {
	case !condition:
		return time.Time{}
	case before.IsZero():
		return now
	}
	return before
}

// act runs the action of a follower in the background if one is due. Then it calls the function ended on the loop, and
// passes the task as it was before the result was recorded. An action towards the goal follow.Here first waits until
// the host is in its desired state, because clients might connect as soon as the action has ended.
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
