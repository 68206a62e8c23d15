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
	"github.com/haldir-lb/haldir/internal/linux/forwardguard"
	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// keepSysctls sets the kernel parameters in w, unless there's no reason to think that they differ. Another program can
// change them, and so can recreating an interface or reloading a module. The director has already set them once, so
// that it can refuse a reload if that fails.
func (a *Applier) keepSysctls(w Work, sweep bool) error {
	stale := a.staleSysctls.Swap(false)
	alreadySet := a.applied.SysctlErr == nil && slices.Equal(w.Sysctls, a.last.Sysctls)
	if alreadySet && !stale && !sweep {
		return nil
	}
	return a.host.SetSysctls(w.Sysctls)
}

// keepTimeouts sets the IPVS connection timeouts if they're new or failed last time. It also checks them in every
// sweep, because another program or a reload of the ip_vs module can change them.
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

// setTimeouts sets the IPVS connection timeouts and returns those that it had to change. It saves the original values
// in runDir, and restores them if desired is zero.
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
		return ipvsctl.Timeouts{}, nil // don't touch IPVS, which this kernel may not have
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

// setRules sets haldir's nftables rules for firewall marks, source NAT and notrack, and stores the errors in out. It
// doesn't need nftables unless there are or were such rules. Reading rules from the kernel would delay a takeover, so
// it skips unchanged source NAT and notrack rules unless compare is true.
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

// guardForwarding sets the rules that restrict forwarding. They depend on the host's firewall, which takes a while to
// read, so if the interfaces haven't changed, it only does that when compare is true.
func (a *Applier) guardForwarding(ctx context.Context, w Work, compare bool) error {
	if !compare && reflect.DeepEqual(w.Forwarding, a.last.Forwarding) {
		return a.applied.GuardErr
	}
	kind := ruleKind[forwardguard.Interface]{
		name:     "restrictions on forwarding",
		replace:  a.host.GuardForwarding,
		mayExist: &a.mayExist.guard,
	}
	return kind.set(ctx, a.log, w.Forwarding)
}

// ruleKind describes how to set one kind of haldir's nftables rules, such as source NAT. R is the type of a rule.
type ruleKind[R any] struct {
	name     string // for the log
	replace  func(context.Context, []R) (changed bool, err error)
	mayExist *bool // points to a field of Applier.mayExist
}

// set replaces the rules of this kind, and updates k.mayExist. It doesn't call the kernel if no rules are wanted and
// none can exist.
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

// watch starts goroutines that watch the two things whose repair can't wait for the next sweep, each as soon as haldir
// depends on it. One is nftables, because other programs flush the whole ruleset when they load their own. The other is
// the kernel parameter netif.IPVSConntrack, on which source NAT and port reuse depend.
func (a *Applier) watch(ctx context.Context) {
	lingers := len(a.linger.relays) > 0 || len(a.linger.hidden) > 0
	hasRules := a.mayExist.marks || a.mayExist.snat || a.mayExist.notrack || a.mayExist.guard || lingers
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

// repairRules restores haldir's nftables rules after a change to nftables, without touching anything else. It publishes
// an outcome only if it fails or if the previous attempt to set the rules failed.
func (a *Applier) repairRules(ctx context.Context) error {
	bounded, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	out := a.applied
	failedBefore := out.rulesErr() != nil
	a.setRules(bounded, a.last.State, true /* compare */, &out)
	out.LingerErr = a.setLingerRules(a.last)
	out.GuardErr = a.guardForwarding(bounded, a.last, true /* compare */)
	err := out.rulesErr()
	interrupted := ctx.Err() != nil
	newsworthy := err != nil || failedBefore
	if newsworthy && !interrupted {
		out.At = time.Now()
		a.publish(out)
	}
	return err
}

// syncsPath returns the path of the file that lists haldir's IPVS sync daemons, including those that are no longer
// configured but may still be running.
func syncsPath(runDir string) string { return filepath.Join(runDir, "connection-sync.json") }

// ownsSync reports whether a running IPVS sync daemon is one of haldir's, according to the saved list.
func (a *Applier) ownsSync(d ipvsctl.SyncDaemon) bool { return slices.ContainsFunc(a.syncs, d.Same) }

// recordSyncs saves the list of haldir's IPVS sync daemons in the run directory, or deletes the file if there are none.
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

// RestartSync makes Run restart the IPVS sync daemons. Call it when their interface has been recreated or has a new
// address. The kernel binds a daemon's socket to the interface's index and address at startup, and keeps listing the
// daemon as running after either is gone.
func (a *Applier) RestartSync() {
	a.staleSync.Store(true)
	a.Kick()
}

// setSync starts the desired IPVS sync daemons and stops any others that are haldir's. It saves new daemons to the run
// directory before starting them, so that a later process knows about them even after a crash.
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
