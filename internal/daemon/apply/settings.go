package apply

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// keepSysctls sets the kernel parameters if they might have changed. Another program can change them, and so can
// recreating an interface or reloading a module. The director has already set them once, so that it can refuse a reload
// if setting them fails.
func (a *Applier) keepSysctls(w Work, sweep bool) error {
	linkUp := a.linkUp.Swap(false)
	if !linkUp && !sweep && a.applied.SysctlErr == nil && slices.Equal(w.Sysctls, a.last.Sysctls) {
		return nil
	}
	return a.host.SetSysctls(w.Sysctls)
}

// keepTimeouts sets the connection timeouts if they might have changed. Another program can change them, and so can
// reloading the module.
func (a *Applier) keepTimeouts(ctx context.Context, w Work, sweep bool) error {
	if !sweep && a.applied.TimeoutErr == nil && w.Timeouts == a.last.Timeouts {
		return nil
	}
	set, err := setTimeouts(ctx, a.runDir, a.host.IPVS(), w.Timeouts)
	if set != (ipvsctl.Timeouts{}) {
		a.log.Info("ipvs timeouts", "set", set.String())
	}
	return err
}

func timeoutsPath(runDir string) string { return filepath.Join(runDir, "timeouts.json") }

// setTimeouts sets the desired timeouts, and returns those that it had to change. It keeps the
// original ones in the run directory.
func setTimeouts(ctx context.Context, runDir string, host ipvsctl.TimeoutHandle, desired ipvsctl.Timeouts) (ipvsctl.Timeouts, error) {
	path := timeoutsPath(runDir)
	var held ipvsctl.HeldTimeouts
	if err := statefile.Load(path, &held); err != nil {
		return ipvsctl.Timeouts{}, err
	}
	if held == (ipvsctl.HeldTimeouts{}) && desired == (ipvsctl.Timeouts{}) {
		return ipvsctl.Timeouts{}, nil // the kernel need not have ip_vs
	}
	return ipvsctl.KeepTimeouts(ctx, host, held, desired, func(next ipvsctl.HeldTimeouts) error {
		if next == held {
			return nil
		}
		if held = next; held == (ipvsctl.HeldTimeouts{}) {
			return statefile.Remove(path)
		}
		return statefile.Save(path, held)
	})
}

// setMarks sets the rules that mark packets. The kernel need not have nftables unless a service is
// or was matched by firewall mark.
func (a *Applier) setMarks(ctx context.Context, rules []fwmark.Rule) error {
	if len(rules) == 0 && !a.mayExist.marks {
		return nil
	}
	changed, err := a.host.SetMarks(ctx, rules)
	if changed {
		a.log.Info("firewall marks", "rules", len(rules))
	}
	a.mayExist.marks = err != nil || len(rules) > 0
	return err
}

// watchRules starts to watch nftables as soon as we have rules there. Other programs flush all tables when they load
// their own rules, and firewall-mark services get no packets until our rules are restored.
func (a *Applier) watchRules(ctx context.Context) {
	if !a.mayExist.marks || a.watchesRules {
		return
	}
	a.watchesRules = true
	go retry.Forever(ctx, a.log, "watching nftables", func(ctx context.Context) error {
		return a.host.WatchRules(ctx, func() { syncx.Wake(a.rulesChanged) })
	})
}

// repairMarks restores the rules that mark packets, and nothing else. It publishes an outcome only if this attempt
// fails or the previous attempt to set the rules failed.
func (a *Applier) repairMarks(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(ctx, Bound)
	defer cancel()
	err := a.setMarks(bounded, a.last.State.Marks)
	if out := a.applied; ctx.Err() == nil && (err != nil || out.MarkErr != nil) {
		out.MarkErr, out.At = err, time.Now()
		a.publish(out)
	}
	return err
}

// syncsPath returns the path of the file that records our synchronisation daemons, including those that
// are no longer configured.
func syncsPath(runDir string) string { return filepath.Join(runDir, "connection-sync.json") }

// ownsSync reports whether a running daemon is in the record.
func (a *Applier) ownsSync(d ipvsctl.SyncDaemon) bool { return slices.ContainsFunc(a.syncs, d.Same) }

// recordSyncs replaces the record.
func (a *Applier) recordSyncs(daemons []ipvsctl.SyncDaemon) error {
	if slices.Equal(daemons, a.syncs) {
		return nil
	}
	err := statefile.Remove(syncsPath(a.runDir))
	if len(daemons) > 0 {
		err = statefile.Save(syncsPath(a.runDir), daemons)
	}
	if err == nil {
		a.syncs = daemons
	}
	return err
}

// RestartSync restarts the synchronisation daemons. That is necessary when their interface was
// replaced or got a new address. When the daemons start, the kernel binds their sockets to the interface's index and
// address. It lists the daemons as running even after that index or address is gone.
func (a *Applier) RestartSync() {
	a.staleSync.Store(true)
	a.Kick()
}

// setSync starts and stops the synchronisation daemons. It records them before it starts them.
func (a *Applier) setSync(ctx context.Context, desired []ipvsctl.SyncDaemon) (ipvsctl.SyncResult, error) {
	if len(desired) == 0 && len(a.syncs) == 0 {
		return ipvsctl.SyncResult{}, nil
	}
	added := slicesx.Filter(desired, func(d ipvsctl.SyncDaemon) bool { return !a.ownsSync(d) })
	unrecorded := a.recordSyncs(slices.Concat(a.syncs, added))
	var stopped []string
	if a.staleSync.Swap(false) {
		result, err := ipvsctl.ReconcileSync(ctx, a.host.IPVS(), nil, a.ownsSync)
		if err != nil || len(result.Failed) > 0 {
			a.staleSync.Store(true)
			return result, errors.Join(unrecorded, err)
		}
		stopped = result.Changes
	}
	result, err := ipvsctl.ReconcileSync(ctx, a.host.IPVS(), desired, a.ownsSync)
	result.Changes = append(stopped, result.Changes...)
	for _, change := range result.Changes {
		a.log.Info("connection sync", "op", change)
	}
	if err == nil && unrecorded == nil && len(result.Failed) == 0 {
		err = a.recordSyncs(desired)
	}
	return result, errors.Join(unrecorded, err)
}
