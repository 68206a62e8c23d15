package realserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Runner applies a State to this host, verifies it, and undoes it.
//
// It saves the previous sysctls and tunnels in StateDir before the first change. It recognizes its own addresses by
// their tag in the kernel.
type Runner struct {
	// StateDir is a directory that a reboot clears, such as /run/haldir. Apply creates it
	// if necessary.
	StateDir string
	Kernel   Kernel       // nil means HostKernel()
	Log      *slog.Logger // nil means slog.Default()
	// SourceReplaced reports whether a rule on the director replaces the source of requests to an address of this host.
	// Verify calls it if replies from that address do not leave through the director. It may be nil.
	SourceReplaced func(ctx context.Context, server netip.Addr) bool
	// Lost lists what cannot be restored because an undo record in StateDir was damaged. Apply and Remove add to it.
	Lost []string
}

func (r *Runner) kernel() Kernel {
	if r.Kernel == nil {
		return HostKernel()
	}
	return r.Kernel
}

func (r *Runner) log() *slog.Logger { return cmp.Or(r.Log, slog.Default()) }

// The records in StateDir.
const (
	sysctlRecord = "realserver-sysctls.json"
	tunnelRecord = "realserver-tunnels.json"
)

func (r *Runner) file(name string) string { return filepath.Join(r.StateDir, name) }

// Apply sets up this host according to state, and removes earlier settings that are no longer in state. It returns
// nil only after it has verified every item. It can be repeated at any time, even after a crash in the middle of a
// call.
//
// If this host is not yet a real server and another program has added one of the VIPs, Apply changes nothing and
// returns a *ForeignAddressError. After any other failure on such a host, it undoes its changes. On a host that is a
// real server already, it undoes nothing.
func (r *Runner) Apply(ctx context.Context, state State) error {
	apply := func() error { return r.apply(ctx, state) }
	if _, err := r.setAsideDamaged(apply); err != nil {
		return fmt.Errorf("setting up the real server: %w", err)
	}
	return nil
}

func (r *Runner) apply(ctx context.Context, state State) error {
	present, err := r.kernel().ReadAddresses(ctx)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(r.StateDir, 0o755); err != nil {
		return fmt.Errorf("creating the directory for undo records: %w", err)
	}
	wasRealServer, err := r.applied(ctx, present)
	if err != nil {
		return err
	}
	if err := checkForeign(state, present); err != nil && !wasRealServer {
		return err
	}

	err = r.change(ctx, state)
	if err == nil {
		return nil
	}
	if wasRealServer {
		return err
	}
	// Undo even if the failure is that ctx was canceled.
	if undoErr := r.remove(context.WithoutCancel(ctx)); undoErr != nil {
		return fmt.Errorf("%w; undoing the changes failed too: %w", err, undoErr)
	}
	return err
}

// change applies state in an order that hides every VIP from the segment at all times.
func (r *Runner) change(ctx context.Context, state State) error {
	// If state has no VIPs, remove the old ones before the sysctls that hide them.
	if len(state.Addresses) == 0 {
		if err := r.setAddresses(ctx, state); err != nil {
			return err
		}
	}
	return inOrder(ctx, state,
		r.setUpTunnels,
		r.setSysctls,
		r.addSilences,
		// Before removing VIPs, so that no packet is lost when a redirect replaces a VIP.
		r.redirectRules(state).apply,
		r.clampRules(state).apply,
		r.setAddresses,
		r.setSilences,
		r.restoreTunnels,
		r.readBack,
	)
}

// inOrder runs steps until one fails.
func inOrder(ctx context.Context, state State, steps ...func(context.Context, State) error) error {
	for _, step := range steps {
		if err := step(ctx, state); err != nil {
			return err
		}
	}
	return nil
}

// setSysctls sets the sysctls of state, but keeps a current value that equals Sysctl.Also.
func (r *Runner) setSysctls(_ context.Context, state State) error {
	var want []netif.Sysctl
	for _, s := range state.Sysctls {
		current, err := r.kernel().ReadSysctl(s.Path)
		if err != nil {
			return err
		}
		hasAlternative := s.Also != "" && current == s.Also
		if !hasAlternative {
			want = append(want, s.Sysctl)
		}
	}
	changes, err := r.kernel().ApplySysctls(r.file(sysctlRecord), want)
	// Log the changes even after an error, because some may have succeeded.
	for _, c := range changes {
		r.log().Info("sysctl set", "sysctl", c.Path, "from", c.From, "to", c.Value)
	}
	return err
}

// setAddresses adds the addresses of state and removes our other ones.
func (r *Runner) setAddresses(ctx context.Context, state State) error {
	desired := slicesx.Map(state.Addresses, func(a Address) netif.Address { return a.Address })
	result, err := r.kernel().ReconcileAddresses(ctx, desired)
	// Log the changes even after an error, because some may have succeeded.
	for _, a := range result.Added {
		r.log().Info("address added", "address", a.Prefix, "interface", a.Interface)
	}
	for _, a := range result.Removed {
		r.log().Info("address removed", "address", a.Prefix, "interface", a.Interface)
	}
	return errors.Join(err, result.Err())
}

// Applied reports whether this host still has anything that Apply set.
func (r *Runner) Applied(ctx context.Context) (bool, error) {
	present, err := r.kernel().ReadAddresses(ctx)
	if err != nil {
		return false, err
	}
	return r.applied(ctx, present)
}

func (r *Runner) applied(ctx context.Context, present []netif.PresentAddress) (bool, error) {
	isOurs := func(p netif.PresentAddress) bool { return p.Ours }
	if slices.ContainsFunc(present, isOurs) {
		return true, nil
	}
	hasRules, err := r.anyRules(ctx)
	if err != nil {
		return hasRules, err
	}
	if hasRules {
		return true, nil
	}
	for _, name := range []string{sysctlRecord, tunnelRecord} {
		_, err := os.Lstat(r.file(name))
		if err == nil {
			return true, nil
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	return false, nil
}

// readBack returns an error if an item that Apply sets is wrong.
func (r *Runner) readBack(ctx context.Context, state State) error {
	findings, err := r.hostFindings(ctx, state)
	if err != nil {
		return err
	}
	var errs []error
	for _, f := range findings {
		if !f.OK {
			errs = append(errs, fmt.Errorf("%s is %s instead of %s%s", f.Item, f.Got, f.Want, phrase.Remedy(f.Remedy)))
		}
	}
	return errors.Join(errs...)
}

// Remove undoes every Apply, in reverse order: addresses, packet rules, tunnels, sysctls. It needs no State. It keeps
// what other programs created or changed, and logs that. On a host that is not a real server, it does nothing. If a
// record is damaged, it undoes the rest and returns an error.
func (r *Runner) Remove(ctx context.Context) error {
	remove := func() error { return r.remove(ctx) }
	lost, err := r.setAsideDamaged(remove)
	if err = errors.Join(err, lost); err != nil {
		return fmt.Errorf("undoing the real server: %w", err)
	}
	return nil
}

// remove stops at the first failure, because the sysctls must hide a VIP that could not be
// removed.
func (r *Runner) remove(ctx context.Context) error {
	var none State
	err := inOrder(ctx, none,
		r.setAddresses,
		r.clampRules(none).apply,
		r.redirectRules(none).apply,
		r.setSilences,
		r.restoreTunnels,
	)
	if err != nil {
		return err
	}
	result, err := r.kernel().RestoreSysctls(r.file(sysctlRecord))
	// Log the changes even after an error, because some may have succeeded.
	for _, c := range result.Restored {
		r.log().Info("sysctl restored", "sysctl", c.Path, "from", c.From, "to", c.Value)
	}
	for _, l := range result.Left {
		r.log().Warn("sysctl not restored: another program changed it",
			"sysctl", l.Path, "value", l.Now, "earlier", l.Earlier)
	}
	return err
}

// recordContents names the settings that each record saves.
var recordContents = map[string]string{sysctlRecord: "kernel parameters", tunnelRecord: "tunnels"}

// setAsideDamaged calls the function do. If that finds a damaged record, setAsideDamaged moves the record aside and
// tries again, because a damaged file must not stop the service. The result lost lists what cannot be restored.
func (r *Runner) setAsideDamaged(do func() error) (lost, err error) {
	const attempts = 3 // one more than there are records
	for range attempts {
		err = do()
		damaged, ok := errors.AsType[*statefile.Damaged](err)
		if !ok {
			return lost, err
		}
		cause := damaged.SetAside()
		contents := recordContents[filepath.Base(damaged.Path)]
		loss := fmt.Errorf("%w: %s cannot be restored to their original state", cause, contents)
		r.log().Error("continuing without a damaged record", "error", loss)
		r.Lost = append(r.Lost, loss.Error())
		lost = errors.Join(lost, loss)
	}
	return lost, err
}
