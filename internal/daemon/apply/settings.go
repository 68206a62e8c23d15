package apply

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/snat"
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
	stale := a.staleSysctls.Swap(false)
	alreadySet := a.applied.SysctlErr == nil && slices.Equal(w.Sysctls, a.last.Sysctls)
	if alreadySet && !stale && !sweep {
		return nil
	}
	return a.host.SetSysctls(w.Sysctls)
}

// keepTimeouts sets the connection timeouts if they might have changed. Another program can change them, and so can
// reloading the module.
func (a *Applier) keepTimeouts(ctx context.Context, w Work, sweep bool) error {
	alreadySet := a.applied.TimeoutErr == nil && w.Timeouts == a.last.Timeouts
	if alreadySet && !sweep {
		return nil
	}
	changed, err := setTimeouts(ctx, a.runDir, a.host.IPVS(), w.Timeouts)
	if changed != (ipvsctl.Timeouts{}) {
		a.log.Info("ipvs timeouts", "set", changed.String())
	}
	return err
}

func timeoutsPath(runDir string) string { return filepath.Join(runDir, "timeouts.json") }

// setTimeouts sets the desired timeouts, and returns those that it had to change. It keeps the
// original ones in the run directory.
func setTimeouts(
	ctx context.Context, runDir string, host ipvsctl.TimeoutHandle, desired ipvsctl.Timeouts,
) (ipvsctl.Timeouts, error) {
	path := timeoutsPath(runDir)
	var held ipvsctl.HeldTimeouts
	if err := statefile.Load(path, &held); err != nil {
		return ipvsctl.Timeouts{}, err
	}
	noneHeld := held == ipvsctl.HeldTimeouts{}
	noneDesired := desired == ipvsctl.Timeouts{}
	if noneHeld && noneDesired {
		return ipvsctl.Timeouts{}, nil // the kernel need not have ip_vs
	}
	save := func(next ipvsctl.HeldTimeouts) error {
		if next == held {
			return nil
		}
		held = next
		if held == (ipvsctl.HeldTimeouts{}) {
			return statefile.Remove(path)
		}
		return statefile.Save(path, held)
	}
	return ipvsctl.KeepTimeouts(ctx, host, held, desired, save)
}

// setRules sets our rules in nftables. The kernel need not have nftables unless there are or were such rules. Unless
// compare is true, it does not read unchanged rules for source NAT, which would delay a takeover.
func (a *Applier) setRules(ctx context.Context, state desired.State, compare bool, out *Outcome) {
	marks := ruleKind[fwmark.Rule]{name: "firewall marks", replace: a.host.SetMarks, mayExist: &a.mayExist.marks}
	out.MarkErr = marks.set(ctx, a.log, state.Marks)
	inDoubt := compare || a.applied.SNATErr != nil
	if inDoubt || !reflect.DeepEqual(state.SNAT, a.last.State.SNAT) {
		sourceNAT := ruleKind[snat.Rule]{name: "source NAT", replace: a.host.SetSNAT, mayExist: &a.mayExist.snat}
		out.SNATErr = sourceNAT.set(ctx, a.log, state.SNAT)
	}
	out.NoTrackErr = a.setNoTrack(ctx, state.NoTrack, compare)
}

// ruleKind is one kind of our rules in nftables. R is the type of a rule.
type ruleKind[R any] struct {
	name     string // for the log
	replace  func(context.Context, []R) (changed bool, err error)
	mayExist *bool // points to a field of Applier.mayExist
}

// set sets the rules of this kind, and records whether any may exist now.
func (k ruleKind[R]) set(ctx context.Context, log *slog.Logger, rules []R) error {
	if len(rules) == 0 && !*k.mayExist {
		return nil
	}
	changed, err := k.replace(ctx, rules)
	if changed {
		log.Info(k.name, "rules", len(rules))
	}
	*k.mayExist = err != nil || len(rules) > 0
	return err
}

// watch starts to watch the settings whose repair cannot wait for a sweep, as soon as we depend on them. Other programs
// flush all of nftables when they load their own rules. Source NAT and the reuse of ports depend on
// netif.IPVSConntrack.
func (a *Applier) watch(ctx context.Context) {
	lingers := len(a.linger.relays) > 0 || len(a.linger.hidden) > 0
	hasRules := a.mayExist.marks || a.mayExist.snat || a.mayExist.notrack || lingers
	if hasRules && !a.watches.rules {
		a.watches.rules = true
		go retry.Forever(ctx, a.log, "watching nftables", a.watchRules)
	}
	hasIPVSSysctls := len(a.last.Configured) > 0 && a.applied.SysctlErr == nil
	if hasIPVSSysctls && !a.watches.conntrack {
		a.watches.conntrack = true
		go retry.Forever(ctx, a.log, "watching kernel parameters", a.watchConntrack)
	}
}

func (a *Applier) watchRules(ctx context.Context) error {
	return a.host.WatchRules(ctx, func() { syncx.Wake(a.rulesChanged) })
}

func (a *Applier) watchConntrack(ctx context.Context) error {
	return a.host.WatchSysctl(ctx, netif.IPVSConntrack, func() {
		a.staleSysctls.Store(true)
		a.Kick()
	})
}

// repairRules restores our rules in nftables, and nothing else. It publishes an outcome only if this attempt
// fails or the previous attempt to set the rules failed.
func (a *Applier) repairRules(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	out := a.applied
	failedBefore := out.rulesErr() != nil
	a.setRules(bounded, a.last.State, true /* compare */, &out)
	out.LingerErr = a.setLingerRules(a.last)
	err := out.rulesErr()
	interrupted := ctx.Err() != nil
	newsworthy := err != nil || failedBefore
	if newsworthy && !interrupted {
		out.At = time.Now()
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
	var err error
	if len(daemons) == 0 {
		err = statefile.Remove(syncsPath(a.runDir))
	} else {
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
	recordErr := a.recordSyncs(slices.Concat(a.syncs, added)) // the daemons are started even if this fails

	var stopped []string
	restart := a.staleSync.Swap(false)
	if restart { // stop all our daemons first
		result, err := ipvsctl.ReconcileSync(ctx, a.host.IPVS(), nil, a.ownsSync)
		if err != nil || len(result.Failed) > 0 {
			a.staleSync.Store(true)
			return result, errors.Join(recordErr, err)
		}
		stopped = result.Changes
	}

	result, err := ipvsctl.ReconcileSync(ctx, a.host.IPVS(), desired, a.ownsSync)
	result.Changes = append(stopped, result.Changes...)
	for _, change := range result.Changes {
		a.log.Info("connection sync", "op", change)
	}
	reconciled := err == nil && len(result.Failed) == 0
	if reconciled && recordErr == nil {
		err = a.recordSyncs(desired)
	}
	return result, errors.Join(recordErr, err)
}
