package director

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/resource"
	"github.com/haldir-lb/haldir/internal/daemon/resource/cloud"
	"github.com/haldir-lb/haldir/internal/daemon/resource/units"
	"github.com/haldir-lb/haldir/internal/linux/systemd"
	"github.com/haldir-lb/haldir/internal/problems"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// settleTimeout is how long a resource job or a hook waits for the kernel to match a new role before it runs anyway.
const settleTimeout = 5 * time.Second

// resources runs the jobs that a resource.Set asks for. A resource is something outside the kernel that follows a role,
// so a job might start a systemd unit or move a cloud address.
type resources struct {
	*resource.Set
	units *units.Driver
	// shutdownOrderFor is the config for which systemd was last told to stop the units only after haldir. It's nil
	// before the first reconcile.
	shutdownOrderFor *config.Config
	running          map[uint64]context.CancelFunc // cancels each running job, by job ID
	refusals         refusals
}

func (r *resources) init(o Options, env nodeview.Env) {
	manager := systemd.Systemd{Run: o.RunProgram}
	r.units = &units.Driver{Systemd: systemd.Watch{Systemd: manager}, Log: o.Log}
	cloudDriver := &cloud.Driver{RunProgram: o.RunProgram, Log: o.Log}
	drivers := append([]resource.Driver{cloudDriver, r.units}, o.Drivers...)
	r.Set = resource.NewSet(drivers...)
	r.running = make(map[uint64]context.CancelFunc)
	r.refusals.drop = o.DropRefusals
	r.refusals.problems = env.Problems
	r.refusals.changes = syncx.Rounds[error]{Run: r.refusals.apply, Start: env.Go}
}

// syncResources starts the jobs that are due, such as starting a unit or moving a cloud address, and interrupts those
// whose result is no longer wanted.
func (d *Director) syncResources(v nodeview.View) {
	r := &d.resources
	if r.shutdownOrderFor != v.Config {
		r.shutdownOrderFor = v.Config
		r.units.OrderShutdown(d.env, d.UnitDir, v.Config)
	}
	work := r.Advance(v, d.splitBrain.Ongoing)
	r.refusals.set(r.Closed())
	for _, id := range work.Interrupt {
		interrupt := r.running[id]
		interrupt()
	}
	for _, j := range work.Start {
		ctx, interrupt := context.WithCancel(d.env.Background)
		r.running[j.ID] = interrupt
		d.goroutines.Go(func() {
			defer interrupt()
			d.runJob(ctx, j)
		})
	}
}

// runJob runs a resource job outside the loop, and then reports the result to the loop. Before that, it waits up to
// settleTimeout for any kernel changes that the job depends on, but runs the job even if that wait fails.
func (d *Director) runJob(ctx context.Context, j resource.Job) {
	r := &d.resources
	settling, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	if j.Action == resource.Apply && j.Goal == resource.Here {
		_, _ = d.awaitHost(settling) // clients might connect as soon as the job has ended
	} else if j.Spec.Mode == resource.Exclusive {
		// Wait for the rules that keep clients from being refused. This also restores them if other software has
		// removed them.
		_, _ = r.refusals.changes.Wait(settling, settleTimeout)
	}
	err := j.Driver.Run(ctx, j)
	d.doUnlessEnded(func() {
		delete(r.running, j.ID)
		outcome, wanted := r.Done(j, err, time.Now())
		if wanted {
			for _, e := range j.Driver.Report(j, outcome) {
				d.record(e)
			}
		}
	})
}

var dropRefusalsFailed = problems.Kind{
	Log:   "clients may be refused while units move to another node",
	Level: slog.LevelWarn,
	Quiet: true,
}

// refusals keeps clients from getting "connection refused" while a systemd unit moves to another node. It makes this
// host drop the packets that would refuse connections to the VIPs in resource.Set.Closed, so that clients wait instead.
type refusals struct {
	drop     func([]netip.Addr) error // Options.DropRefusals
	problems *problems.Set
	changes  syncx.Rounds[error]          // runs apply in the background, one call at a time
	dropped  atomic.Pointer[[]netip.Addr] // the VIPs last passed to set; nil if there never were any
}

// addresses returns the VIPs for which refusals should currently be dropped.
func (r *refusals) addresses() []netip.Addr {
	if all := r.dropped.Load(); all != nil {
		return *all
	}
	return nil
}

// set replaces the VIPs for which refusals are dropped. The kernel is updated in the background.
func (r *refusals) set(addresses []netip.Addr) {
	if !slices.Equal(addresses, r.addresses()) {
		r.dropped.Store(&addresses)
		r.changes.Request()
	}
}

// apply updates the kernel's rules to match the VIPs last passed to set. Only refusals.changes calls it.
func (r *refusals) apply() error {
	err := r.drop(r.addresses())
	r.problems.Set(dropRefusalsFailed, err)
	return err
}

// end removes the rules that drop refusals when the node stops, if there ever were any.
func (r *refusals) end() {
	if r.dropped.Load() != nil {
		_ = r.drop(nil) // if the kernel doesn't support the rules, apply has already logged why
	}
}
