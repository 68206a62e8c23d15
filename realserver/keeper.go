package realserver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// sweepInterval is how often the Keeper checks what Watch does not report, such as
	// sysctls.
	sweepInterval = 500 * time.Millisecond
	// fullInterval is how often the Keeper checks everything.
	fullInterval = 10 * time.Second
	// stampInterval is how often the Keeper checks for a changed config.
	stampInterval = time.Second
	// retryDelay is the pause after a failure. The Keeper also pauses after a repair, in case another program undoes
	// the repair.
	retryDelay = 500 * time.Millisecond
	// lossDelay is how long an address of this host must be missing before its services
	// are removed, because renewing a DHCP lease might remove the address briefly.
	lossDelay = 3 * time.Second
	// drainPoll is how often draining counts the connections.
	drainPoll = 200 * time.Millisecond
)

// Keeper applies the config of a real server to this host and keeps it applied. It repairs changes by other programs,
// and applies changes of the config and of the host's own addresses. Runner and Load are required.
type Keeper struct {
	Runner *Runner
	// Load reads and validates the config.
	Load func() (Cluster, error)
	// Stamp returns a string that changes whenever the config files change. If Stamp is nil, Run reads the config again
	// only on request.
	Stamp func() (string, error)
	// Host reads the addresses of this host. Nil means ReadHost.
	Host func() (Host, error)
	// Watch calls the function changed whenever a link or address on this host changes, until ctx ends. That function
	// does not block. If Watch is nil, the Keeper watches the kernel's events.
	Watch func(ctx context.Context, changed func()) error
	// Leave keeps the host set up after Run returns. Otherwise Run undoes the setup.
	Leave bool
	// Drain is how long Run waits, at most, for open connections to finish once its context is done.
	Drain time.Duration

	// Run calls these functions, which may be nil.

	Ready     func()       // after the first setup, and after each attempt to read the config again
	Tell      func(string) // with each new human-readable summary
	Draining  func()       // before waiting for connections
	Reloading func()       // before reading the config again
	Alive     func()       // twice a second, unless Run hangs
}

// withDefaults returns a copy without nil functions.
func (k Keeper) withDefaults() *Keeper {
	if k.Stamp == nil {
		k.Stamp = func() (string, error) { return "", nil }
	}
	if k.Host == nil {
		k.Host = ReadHost
	}
	if k.Watch == nil {
		k.Watch = func(ctx context.Context, changed func()) error {
			return netif.Watch(ctx, func(netif.Event) { changed() })
		}
	}
	if k.Tell == nil {
		k.Tell = func(string) {}
	}
	hooks := []*func(){&k.Ready, &k.Draining, &k.Reloading, &k.Alive}
	for _, hook := range hooks {
		if *hook == nil {
			*hook = func() {}
		}
	}
	return &k
}

// keeperRun is the state of one Run.
type keeperRun struct {
	*Keeper
	log          *slog.Logger
	cluster      Cluster       // the latest valid config
	stamp        string        // the result of Stamp before the latest call of Load
	state        State         // what the host should have; it may not have it yet after a failure
	addresses    []HostAddress // the addresses of this host, as last read
	record       Record        // the status that report saves
	missingSince time.Time     // when an address of this host disappeared; zero if none is missing
	retryAt      time.Time     // the earliest time of the next attempt
	checkedAt    time.Time     // the last check of everything
	stampedAt    time.Time     // the last call of Stamp
}

// Run keeps the host set up until ctx ends. A signal on the channel reload makes Run read the config again. At the end
// it drains and undoes everything, depending on Drain and Leave. It returns an error if the first config is invalid or
// cannot be applied. Later failures are logged, shown in the Record, and retried.
func (k *Keeper) Run(ctx context.Context, reload <-chan os.Signal) error {
	if k.Runner == nil || k.Load == nil {
		return errors.New("realserver: Keeper without Runner or Load")
	}
	now := time.Now()
	run := &keeperRun{
		Keeper: k.withDefaults(),
		log:    k.Runner.log(),
		record: Record{PID: os.Getpid(), Since: now},
	}
	if err := run.begin(ctx, now); err != nil {
		return err
	}
	run.Ready()

	// The watcher outlives ctx, because draining still needs it.
	watching, stopWatching := context.WithCancel(context.WithoutCancel(ctx))
	changed := make(chan struct{}, 1)
	onChange := func() { syncx.Wake(changed) }
	watch := func(ctx context.Context) error { return run.Watch(ctx, onChange) }
	var watcher sync.WaitGroup
	watcher.Go(func() {
		retry.Forever(watching, run.log, "watching links and addresses", watch)
	})
	defer watcher.Wait()
	defer stopWatching()

	sweep := time.NewTicker(sweepInterval)
	defer sweep.Stop()
	for {
		select {
		case <-ctx.Done():
			return run.end(context.WithoutCancel(ctx), changed)
		case <-reload:
			run.reload(ctx, time.Now())
		case <-changed:
			run.check(ctx, time.Now(), fullCheck)
		case <-sweep.C:
			run.tick(ctx, time.Now())
			run.Alive()
		}
	}
}

// begin loads and applies the first config.
func (k *keeperRun) begin(ctx context.Context, now time.Time) error {
	stamp, err := k.Stamp()
	if err != nil {
		return err
	}
	if k.cluster, err = k.Load(); err != nil {
		return err
	}
	k.stamp = stamp
	k.stampedAt = now
	k.record.Loaded = now
	state, err := k.desired(ctx)
	if err != nil {
		return err
	}
	if err := k.Runner.Apply(ctx, state); err != nil {
		return err
	}
	k.succeeded(state, now)
	return nil
}

// desired returns the State for this host. The State is empty if the host has no service.
func (k *keeperRun) desired(ctx context.Context) (State, error) {
	host, err := k.Host()
	if err != nil {
		return State{}, err
	}
	k.addresses = host.Addresses
	state, err := k.Runner.Desired(ctx, k.cluster, host)
	if errors.Is(err, ErrNoService) {
		k.record.Idle = err.Error()
		return State{}, nil
	}
	if err != nil {
		return State{}, err
	}
	k.record.Idle = ""
	return state, nil
}

// tick does the periodic checks.
func (k *keeperRun) tick(ctx context.Context, now time.Time) {
	if now.Sub(k.stampedAt) >= stampInterval {
		k.stampedAt = now
		// Ignore errors: an editor may be replacing the config file.
		if stamp, err := k.Stamp(); err == nil && stamp != k.stamp {
			k.reload(ctx, now)
			return
		}
	}
	due := now.Sub(k.checkedAt) >= fullInterval
	hasProblem := k.record.Problem != ""
	addressMissing := !k.missingSince.IsZero()
	full := due || hasProblem || addressMissing
	k.check(ctx, now, full)
}

// reload reads and applies the config. An invalid one changes nothing.
func (k *keeperRun) reload(ctx context.Context, now time.Time) {
	k.Reloading()
	defer k.Ready()
	if stamp, err := k.Stamp(); err == nil {
		k.stamp = stamp
	}
	next, err := k.Load()
	if err != nil {
		k.log.Error("invalid configuration; keeping the previous one", "error", err)
		k.record.Refused = err.Error()
		k.record.RefusedAt = now
		k.report()
		return
	}
	k.cluster = next
	k.record.Loaded = now
	k.record.Refused = ""
	k.log.Info("configuration read")
	k.missingSince = time.Time{}
	k.retryAt = time.Time{}
	k.applyChanges(ctx, now, always)
}

// fullCheck is the value of check's full parameter that makes it verify everything.
const fullCheck = true

// check verifies the host and repairs it. If full is false, it checks only the items whose changes Watch does not
// report.
func (k *keeperRun) check(ctx context.Context, now time.Time, full bool) {
	if now.Before(k.retryAt) {
		return
	}
	read := k.Runner.unwatchedFindings
	if full {
		k.checkedAt = now
		read = k.Runner.hostFindings
		handled := k.applyChanges(ctx, now, ifChanged)
		if handled {
			return
		}
	}
	findings, err := read(ctx, k.state)
	if err != nil {
		k.failed(err, now)
		return
	}

	wrong := slices.DeleteFunc(findings, func(f Finding) bool { return f.OK })
	for _, f := range wrong {
		k.log.Warn("another program changed a setting; repairing", "item", f.Item, "is", f.Got, "want", f.Want)
	}
	if len(wrong) == 0 {
		if k.record.Problem != "" {
			k.succeeded(k.state, now)
		}
		return
	}

	if err := k.Runner.Apply(ctx, k.state); err != nil {
		k.failed(err, now)
		return
	}
	k.retryAt = now.Add(retryDelay)
	k.record.Repairs++
	k.record.Repaired = fmt.Sprintf("%s was %s", wrong[0].Item, wrong[0].Got)
	k.record.RepairedAt = now
	k.succeeded(k.state, now)
}

// The values of the parameter force of applyChanges.
const (
	always    = true
	ifChanged = false
)

// applyChanges computes the State for the current config and addresses. It applies that State if it has changed, or if
// the parameter force is true. It returns false if there was nothing to do; the caller must then still verify the host.
func (k *keeperRun) applyChanges(ctx context.Context, now time.Time, force bool) (handled bool) {
	next, err := k.desired(ctx)
	if err != nil {
		k.failed(err, now)
		return true
	}
	if !force {
		brieflyMissing := k.trackAddressLoss(now)
		if brieflyMissing {
			return true
		}
		if reflect.DeepEqual(next, k.state) {
			return false
		}
	}
	if err := k.Runner.Apply(ctx, next); err != nil {
		k.state = next // retry with this one
		k.failed(err, now)
		return true
	}
	k.succeeded(next, now)
	return true
}

// trackAddressLoss updates missingSince, and logs a new loss. It reports whether an address of this host disappeared
// less than lossDelay ago.
func (k *keeperRun) trackAddressLoss(now time.Time) (brieflyMissing bool) {
	isGone := func(a HostAddress) bool { return !slices.Contains(k.addresses, a) }
	own, missing := slicesx.Find(k.state.Own, isGone)
	if !missing {
		k.missingSince = time.Time{}
		return false
	}
	if k.missingSince.IsZero() {
		k.missingSince = now
		k.log.Warn("this host lost an address; waiting for its return",
			"address", own.Address, "interface", own.Interface, "at_most", lossDelay)
	}
	return now.Sub(k.missingSince) < lossDelay
}

// succeeded records and reports that the host matches state.
func (k *keeperRun) succeeded(state State, now time.Time) {
	k.state = state
	k.missingSince = time.Time{}
	k.record.Applied = now
	k.record.Problem = ""
	k.record.Services = state.Services()
	k.report()
}

// failed schedules the next attempt. It records and reports the error, unless that is the current problem already,
// or a stop has caused it.
func (k *keeperRun) failed(err error, now time.Time) {
	k.retryAt = now.Add(retryDelay)
	stopping := errors.Is(err, context.Canceled)
	if stopping || k.record.Problem == err.Error() {
		return
	}
	k.log.Error("setting up the real server failed; retrying", "error", err)
	if k.record.Problem == "" {
		k.record.ProblemSince = now
	}
	k.record.Problem = err.Error()
	k.report()
}

// report saves the record and passes a summary to Tell.
func (k *keeperRun) report() {
	k.record.Lost = k.Runner.Lost
	if err := k.record.save(k.Runner.StateDir); err != nil {
		k.log.Warn("cannot save the status for haldir realserver status", "error", err)
	}
	r := k.record
	switch {
	case r.Problem != "":
		k.Tell("not set up correctly: " + r.Problem)
	case r.Refused != "":
		k.Tell("invalid configuration, keeping the previous one: " + r.Refused)
	case r.Idle != "":
		k.Tell(r.Idle)
	case k.state.Unlisted:
		k.Tell("no longer a real server; waiting for the connections to " + strings.Join(r.Services, ", "))
	default:
		k.Tell("real server of " + strings.Join(r.Services, ", "))
	}
}

// end waits for connections and undoes everything, depending on Drain and Leave.
func (k *keeperRun) end(ctx context.Context, changed <-chan struct{}) error {
	if k.Drain > 0 {
		k.drain(ctx, changed)
	}
	if k.Leave {
		services := strings.Join(k.state.Services(), ", ")
		k.log.Info("stopped; this host is still set up as a real server", "services", services)
		return nil
	}
	if err := k.Runner.Remove(ctx); err != nil {
		return err
	}
	return statefile.Remove(k.Runner.file(keeperRecord))
}

// drain waits for connections to end, and keeps the host set up in the meantime.
func (k *keeperRun) drain(ctx context.Context, changed <-chan struct{}) {
	k.Draining()
	until := time.Now().Add(k.Drain)
	poll := time.NewTicker(drainPoll)
	defer poll.Stop()
	reported := -1 // the number of connections in the latest message; -1 before the first one
	for {
		now := time.Now()
		all, err := k.Runner.kernel().Connections(ctx)
		if err != nil {
			k.log.Warn("cannot count connections; not waiting for their end", "error", err)
			return
		}
		open := k.state.Connections(all)
		timedOut := !now.Before(until)
		if open == 0 || timedOut {
			k.log.Info("drained", "connections", open)
			return
		}
		if open != reported {
			k.log.Info("waiting for connections to end", "connections", open, "at_most", until.Sub(now))
			k.Tell(fmt.Sprintf("draining: %d connections", open))
			reported = open
		}
		select {
		case <-changed:
		case <-poll.C:
		}
		k.check(ctx, time.Now(), fullCheck)
		k.Alive()
	}
}
