package drill

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/drill/probe"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/drill/wire"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// ErrBusy is returned while another drill runs on this node.
var ErrBusy = errors.New("another drill is running on this node: wait until it ends")

// Drill is one rehearsal.
type Drill struct {
	*Node
	Fault  Fault
	Plan   Plan
	Timers Timers
	// By is the operator, and Reason is the reason that the operator gave.
	By, Reason string
	// Guard starts the guard process, which inherits the lock.
	Guard func(lock *os.File) (*supervisor.Detached, error)
	// Probe sends requests according to Options. It is nil if nothing is measured.
	Probe   probe.Prober
	Options probe.Options
	Budget  report.Budget
	// Untested contains a sentence for each service that is missing from Options.
	Untested []string
	// Earlier contains previous drills of the same fault, newest first.
	Earlier []report.Figures
	// Keep saves the report: a preliminary one before the fault, and the final one at the end. If the first call
	// fails, the fault is not caused. If the second one fails, the drill cannot pass.
	Keep func(report.Report) error
	// Say prints a line of progress.
	Say func(format string, args ...any)
}

// runState records how a drill went.
type runState struct {
	record        Record
	began, ended  time.Time                       // of the whole drill; ended is zero until then
	before, after api.Status                      // of this node; after is zero if it could not be read after the fault
	moments       []Moment                        // the steps of the guard
	events        []api.OtherEvents               // of all nodes
	stopCapture   func() ([]report.Moment, error) // stops the packet listener; may be nil
	captured      []report.Moment                 // packets that the nodes sent
	// answered counts the good answers that the probe had got by the time lastGood.
	answered uint64
	lastGood time.Time
	// disturbed describes an unrelated event that invalidates the measurement, if any.
	disturbed string
	// unrestored describes what differs from the state before the drill, if anything.
	unrestored string
	clients    *report.Clients // the measurements of the probe; nil if there are none
	clocks     []report.Clock
}

const (
	// pollInterval is the interval between two checks of this node's state.
	pollInterval = 200 * time.Millisecond
	// answerTimeout is how long a director process may take to answer.
	answerTimeout = 5 * time.Second
	// unservedMargin is a margin on top of Timers.Crash. If clients get no good answer for longer than that sum, the
	// fault is ended early.
	unservedMargin = 3 * time.Second
	// settleTimeout is how long the pair may take to recover, in addition to the timers.
	settleTimeout = time.Minute
)

// Run performs the drill and waits until the pair has recovered. If ctx is canceled, the fault ends immediately. An
// error means that there was no fault.
func (d *Drill) Run(ctx context.Context) (report.Report, error) {
	run := &runState{began: time.Now()}
	lock, err := d.lock()
	if err != nil {
		return report.Report{}, err
	}
	defer lock.Close()
	if err := d.prepare(ctx, run); err != nil {
		return report.Report{}, err
	}
	if err := d.startMeasuring(ctx); err != nil {
		return report.Report{}, err
	}
	if err := d.begin(ctx, run, lock); err != nil {
		if d.Probe != nil {
			_, _, _ = d.Probe.Stop(context.WithoutCancel(ctx))
		}
		if run.stopCapture != nil {
			_, _ = run.stopCapture()
		}
		return report.Report{}, err
	}
	d.awaitRecovery(run)
	d.finishMeasuring(run)
	r := d.report(*run)
	// The fault has ended, so a full disk only invalidates the result.
	err = d.Keep(r)
	if err != nil && r.Result == report.Passed {
		r.Result = report.NotMeasured
		r.Reason = fmt.Sprintf("The report could not be saved: %v.", err)
	}
	d.note(d.Fault, run.record, string(r.Result), r.Reason)
	return r, nil
}

// prepare records the state that the fault will change.
func (d *Drill) prepare(ctx context.Context, run *runState) (err error) {
	run.record = Record{Fault: d.Fault.Name, Target: d.Plan.Target, By: d.By, Reason: d.Reason}
	if _, err = d.Restore(ctx); err != nil {
		return err
	}
	if run.before, err = d.status(ctx); err != nil {
		return err
	}
	if d.Fault.prepare == nil {
		return nil
	}
	return d.Fault.prepare(ctx, d.Node, &run.record)
}

// begin starts the guard and waits until the fault has ended. An error means that there was no fault.
func (d *Drill) begin(ctx context.Context, run *runState, lock *os.File) error {
	unfinished := d.report(*run)
	unfinished.Interrupted = "the drill did not finish"
	unfinished.Result, unfinished.Reason = unfinished.Judge()
	if err := d.Keep(unfinished); err != nil {
		return err
	}
	// The drill does not depend on the captured packets, so ignore an error.
	run.stopCapture, _ = wire.ListenAll(wire.Segments(run.before))
	run.record.Report = unfinished.ID
	run.record.Began = time.Now()
	run.record.Until = run.record.Began.Add(d.Plan.Lasts.Duration())

	var g *supervisor.Detached
	err := statefile.Save(history.RecordPath(d.RunDir), run.record)
	if err == nil {
		d.note(d.Fault, run.record, journal.DrillBegan, d.description())
		if g, err = d.Guard(lock); err != nil {
			d.note(d.Fault, run.record, string(report.NotMeasured), err.Error())
		}
	}
	if err != nil {
		removeErr := statefile.Remove(history.RecordPath(d.RunDir))
		return errors.Join(err, removeErr)
	}
	d.Say("The drill has started. Press Ctrl-C to end the fault immediately.")
	d.followGuard(ctx, g, run)

	ended := len(run.moments) > 0 && run.moments[len(run.moments)-1].Step == Undone
	if !ended {
		run.disturbed = "the process that should end the fault died, so haldir drill ended the fault"
		undone, _ := d.endFault(d.Fault, run.record) // undone.Problem also holds the error
		run.moments = append(run.moments, undone)
		run.unrestored = undone.Problem
	}
	return nil
}

// description returns the target, the fault and the operator's reason.
func (d *Drill) description() string {
	parts := append(slices.Clone(d.Plan.Target), d.Plan.What)
	text := strings.Join(parts, ": ")
	if d.Reason != "" {
		text += " Reason: " + d.Reason
	}
	return text
}

// followGuard records the steps of the guard until the fault has ended. It releases the guard early if the drill is
// disturbed or interrupted, or if clients get no answer for too long.
func (d *Drill) followGuard(ctx context.Context, g *supervisor.Detached, run *runState) {
	moments := make(chan Moment)
	go readMoments(g.Output, moments)
	defer g.Output.Close()

	var released sync.Once
	release := func(why string) {
		released.Do(func() {
			d.Say("%s, so the fault ends now.", report.Capital(why))
			_ = g.Hold.Close()
		})
	}
	disturb := func(why string) {
		run.disturbed = cmp.Or(run.disturbed, why)
		release(why)
	}

	run.lastGood = time.Now()
	defer g.Hold.Close()
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	interrupted := ctx.Done()
	var handedOver <-chan time.Time // fires shortly after a handover whose return is measured too
	for {
		select {
		case m, more := <-moments:
			if !more {
				return
			}
			run.moments = append(run.moments, m)
			if m.Step == Done && m.Problem != "" {
				run.disturbed = "causing the fault failed: " + m.Problem
				d.Say("Couldn't cause the fault: %s.", m.Problem)
			}
			faultCaused := m.Step == Done && m.Problem == ""
			if faultCaused && d.measuresReturn() {
				handedOver = time.After(stepDistance)
			}
			if m.Step == Undone && m.Problem != "" {
				d.Say("Couldn't end the fault: %s.", m.Problem)
				return
			}
			if m.Step == Undone {
				d.Say("%s", report.TakenBack)
				return
			}
		case <-handedOver:
			if time.Until(run.record.Until) > stepDistance {
				d.Probe.BeforeReturn()
			}
		case <-ticker.C:
			if why := d.disturbance(run); why != "" {
				disturb(why)
			}
			if gap := d.outage(run); gap > d.Timers.Crash+unservedMargin {
				why := fmt.Sprintf("no request has succeeded for %v", gap.Round(time.Second))
				release(why)
			}
		case <-interrupted:
			interrupted = nil // handle it only once
			disturb("the drill was interrupted")
		}
	}
}

// disturbance returns an unrelated event that this node has noticed during the fault, if any.
func (d *Drill) disturbance(run *runState) string {
	if d.Fault.Kills || d.Fault.Deafens {
		return ""
	}
	s, err := d.status(context.Background())
	if err != nil {
		return ""
	}
	return Disturbance(run.before, s)
}

// outage returns how long clients have got no good answer. A silent probe does not show that.
func (d *Drill) outage(run *runState) time.Duration {
	if d.Probe == nil {
		return 0
	}
	p := d.Probe.Progress()
	if p.Answered != run.answered || p.Silent > steadyPeriod {
		run.lastGood = time.Now()
		run.answered = p.Answered
	}
	return time.Since(run.lastGood)
}

// rescueClients takes the VIPs back if clients have not followed them, whatever preempt and preempt_delay say.
func (d *Drill) rescueClients(run *runState) {
	lostRole := d.Fault.Silences && d.Plan.Master
	if !lostRole || d.outage(run) <= d.Timers.Crash+time.Second {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), d.Timers.Return+answerTimeout)
	defer cancel()
	if result, err := d.Client.Failback(ctx, api.FailbackRequest{}); err == nil && result.Done {
		d.Say("Took the VIPs back, because clients weren't getting answers. " +
			"A router may be ignoring gratuitous ARP.")
		d.Plan.Stays = nil
	}
}

// readMoments passes on the steps that a guard reports, until the fault or the output ends. Then it closes the channel.
func readMoments(output io.Reader, moments chan<- Moment) {
	defer close(moments)
	decoder := json.NewDecoder(output)
	for {
		var m Moment
		if err := decoder.Decode(&m); err != nil {
			return
		}
		moments <- m
		if m.Step == Undone {
			return
		}
	}
}

// awaitRecovery waits until the pair is as it was before the drill.
func (d *Drill) awaitRecovery(run *runState) {
	begun := time.Now()
	var progress recoveryProgress
	if d.Fault.Deafens {
		progress.reconnected = begun
	}
	until := begun.Add(d.Timers.Return + settleTimeout)
	for {
		d.rescueClients(run)
		s, err := d.status(context.Background())
		hasStatus := err == nil
		if hasStatus {
			run.after = s
			run.unrestored = Left(d.Plan, run.before, s)
		} else {
			run.unrestored = err.Error()
		}
		// Do not wait for the end of an unrelated failure, such as the death of the other node. All effects of the
		// fault are over after the time that this node needs to become master again.
		effectsOver := time.Since(begun) > d.Timers.Return+hearingTimeout
		failedOtherwise := hasStatus && effectsOver && d.hasUnrelatedFailure(run, s)
		rolesRestored := hasStatus && len(rolesNotRestored(d.Plan, run.before, s)) == 0
		disturbedAndRestored := run.disturbed != "" && rolesRestored
		invalid := failedOtherwise || disturbedAndRestored
		recovered := run.unrestored == ""
		if recovered || invalid || time.Now().After(until) {
			break
		}
		if line := progress.next(s, run.unrestored); line != "" {
			d.Say("%s", line)
		}
		time.Sleep(pollInterval)
	}
	if run.disturbed == "" && !run.after.At.IsZero() {
		run.disturbed = Disturbance(run.before, run.after)
	}
	run.ended = time.Now()
}

// hasUnrelatedFailure reports whether the status or the events show a failure that the drill did not cause.
func (d *Drill) hasUnrelatedFailure(run *runState, s api.Status) bool {
	if Disturbance(run.before, s) != "" || leftElection(run.before, s) != "" {
		return true
	}
	events := d.events(context.Background(), run.began)
	return d.otherFault(run, events) != ""
}

// lock prevents other drills on this node until the returned file is closed.
func (n *Node) lock() (*os.File, error) {
	lock, err := supervisor.LockAs(n.RunDir, history.LockName)
	if errors.Is(err, supervisor.ErrLocked) {
		return nil, ErrBusy
	}
	return lock, err
}

// Restore ends the fault of a drill whose processes are all dead. It returns the record of that drill, or an empty
// record if there was no such fault. The caller must hold the lock.
func (n *Node) Restore(ctx context.Context) (Record, error) {
	var r Record
	if err := statefile.Load(history.RecordPath(n.RunDir), &r); err != nil {
		return r, fmt.Errorf("reading the record of an earlier drill: %w", err)
	}
	if r.Fault == "" {
		return r, nil
	}
	f, known := Find(r.Fault)
	if !known {
		return r, fmt.Errorf("a drill of a different version left the fault %q behind: undo it manually, then remove %s",
			r.Fault, history.RecordPath(n.RunDir))
	}
	err := n.undo(ctx, f, r)
	if errors.Is(err, errFailbackRefused) {
		_, err = n.recordRefused(f, err)
	}
	if err != nil {
		return r, fmt.Errorf("ending the fault of an earlier drill: %w", err)
	}
	_, err = n.recordUndone(f, r)
	return r, err
}

// Recover takes the lock and calls Restore. It retries for a while, because the director process might still be
// starting.
func (n *Node) Recover(ctx context.Context) (Record, error) {
	lock, err := n.lock()
	if err != nil {
		return Record{}, err
	}
	defer lock.Close()
	until := time.Now().Add(settleTimeout)
	for {
		r, err := n.Restore(ctx)
		if err == nil {
			return r, nil
		}
		if errors.Is(err, errFailbackRefused) || time.Now().After(until) {
			return r, err
		}
		time.Sleep(undoRetryDelay)
	}
}
