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
	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/drill/probe"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/drill/wire"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/statefile"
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

// progress records how a drill went.
type progress struct {
	record        Record
	began, ended  time.Time
	before, after api.Status
	moments       []Moment
	events        []api.OtherEvents               // of all directors
	hear          func() ([]report.Moment, error) // stops the packet listener; may be nil
	heard         []report.Moment                 // packets of the directors
	// disturbed describes an unrelated event that invalidates the measurement, if any.
	disturbed string
	// left describes what differs from the state before the drill, if anything.
	left    string
	clients *report.Clients
	clocks  []report.Clock
}

const (
	// pollInterval is the interval between two checks of this node's state.
	pollInterval = 200 * time.Millisecond
	// answerTimeout is how long a director may take to answer.
	answerTimeout = 5 * time.Second
	// unserved is a margin on top of Timers.Crash. If clients get no good answer for longer than that sum, the fault is
	// ended early.
	unserved = 3 * time.Second
	// settleTimeout is how long the pair may take to recover, in addition to the timers.
	settleTimeout = time.Minute
)

// Run performs the drill and waits until the pair has recovered. If ctx is canceled, the fault ends immediately. An
// error means that there was no fault.
func (d *Drill) Run(ctx context.Context) (report.Report, error) {
	c := &progress{began: time.Now()}
	lock, err := d.lock()
	if err != nil {
		return report.Report{}, err
	}
	defer lock.Close()
	if err := d.prepare(ctx, c); err != nil {
		return report.Report{}, err
	}
	if err := d.measure(ctx); err != nil {
		return report.Report{}, err
	}
	if err := d.begin(ctx, c, lock); err != nil {
		if d.Probe != nil {
			_, _, _ = d.Probe.Stop(context.WithoutCancel(ctx))
		}
		if c.hear != nil {
			_, _ = c.hear()
		}
		return report.Report{}, err
	}
	d.awaitRecovery(c)
	d.account(c)
	r := d.report(*c)
	// The fault has ended, so a full disk only invalidates the result.
	if err := d.Keep(r); err != nil && r.Result == report.Passed {
		r.Result = report.NotMeasured
		r.Reason = fmt.Sprintf("The report could not be saved: %v.", err)
	}
	d.note(d.Fault.Name, string(r.Result), r.Reason)
	return r, nil
}

// prepare records the state that the fault will change.
func (d *Drill) prepare(ctx context.Context, c *progress) (err error) {
	if _, err = d.Restore(ctx); err == nil {
		c.before, err = d.status(ctx)
	}
	c.record = Record{Fault: d.Fault.Name, Target: d.Plan.Target, By: d.By, Reason: d.Reason}
	if err == nil && d.Fault.prepare != nil {
		err = d.Fault.prepare(ctx, d.Node, &c.record)
	}
	return err
}

// begin starts the guard and waits until the fault has ended. An error means that there was no fault.
func (d *Drill) begin(ctx context.Context, c *progress, lock *os.File) error {
	unfinished := d.report(*c)
	unfinished.Interrupted = "the drill did not finish"
	unfinished.Result, unfinished.Reason = unfinished.Judge()
	if err := d.Keep(unfinished); err != nil {
		return err
	}
	// The drill does not depend on the packets of the directors, so ignore an error.
	c.hear, _ = wire.ListenAll(wire.Segments(c.before))
	c.record.Report = unfinished.ID
	c.record.Began = time.Now()
	c.record.Until = c.record.Began.Add(d.Plan.Lasts.Duration())

	var g *supervisor.Detached
	err := statefile.Save(history.RecordPath(d.RunDir), c.record)
	if err == nil {
		d.note(d.Fault.Name, began, d.description())
		g, err = d.Guard(lock)
	}
	if err != nil {
		return errors.Join(err, statefile.Remove(history.RecordPath(d.RunDir)))
	}
	d.Say("The drill has started. Press Ctrl-C to end the fault immediately.")
	d.followGuard(ctx, g, c)

	ended := len(c.moments) > 0 && c.moments[len(c.moments)-1].Step == Undone
	if !ended {
		c.disturbed = "the process that should end the fault died, so haldir drill ended the fault"
		undone, _ := d.endFault(d.Fault, c.record) // undone.Problem also holds the error
		c.moments = append(c.moments, undone)
		c.left = undone.Problem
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
func (d *Drill) followGuard(ctx context.Context, g *supervisor.Detached, c *progress) {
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
		c.disturbed = cmp.Or(c.disturbed, why)
		release(why)
	}

	good := time.Now()
	answered := uint64(0)
	defer g.Hold.Close()
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	interrupted := ctx.Done()
	var handedOver <-chan time.Time
	for {
		select {
		case m, more := <-moments:
			if !more {
				return
			}
			c.moments = append(c.moments, m)
			if m.Step == Done && m.Problem != "" {
				c.disturbed = "causing the fault failed: " + m.Problem
				d.Say("Causing the fault failed: %s.", m.Problem)
			}
			if m.Step == Done && m.Problem == "" && d.measuresReturn() {
				handedOver = time.After(stepDistance)
			}
			if m.Step == Undone {
				d.Say("%s", report.TakenBack)
				return
			}
		case <-handedOver:
			if time.Until(c.record.Until) > stepDistance {
				d.Probe.BeforeReturn()
			}
		case <-ticker.C:
			if s, err := d.status(context.Background()); err == nil && !d.Fault.Deafens {
				if why := Disturbance(c.before, s); why != "" {
					disturb(why)
				}
			}
			if d.Probe == nil {
				continue
			}
			p := d.Probe.Progress()
			if p.Answered != answered || p.Silent > steadyPeriod {
				good = time.Now()
				answered = p.Answered
			}
			if gap := time.Since(good); gap > d.Timers.Crash+unserved {
				release(fmt.Sprintf("clients have got no good answer for %v", gap.Round(time.Second)))
			}
		case <-interrupted:
			interrupted = nil
			disturb("the drill was interrupted")
		}
	}
}

// readMoments passes on the steps that a guard reports, until the fault or the output ends. Then it closes the channel.
func readMoments(output io.Reader, moments chan<- Moment) {
	defer close(moments)
	decoder := json.NewDecoder(output)
	for {
		var m Moment
		if decoder.Decode(&m) != nil {
			return
		}
		moments <- m
		if m.Step == Undone {
			return
		}
	}
}

// awaitRecovery waits until the pair is as it was before the drill.
func (d *Drill) awaitRecovery(c *progress) {
	said := ""
	begun := time.Now()
	until := begun.Add(d.Timers.Return + settleTimeout)
	for {
		s, err := d.status(context.Background())
		if err == nil {
			c.after = s
			c.left = Left(d.Plan, c.before, s)
		} else {
			c.left = err.Error()
		}
		// Do not wait for the end of an unrelated failure, such as the death of the other director. All effects of the fault
		// are over after the time that this node needs to become master again.
		why := ""
		if err == nil && time.Since(begun) > d.Timers.Return+hearingTimeout {
			why = Disturbance(c.before, s)
			if why == "" {
				events := d.events(context.Background(), c.began)
				why = d.otherFault(c, events)
			}
		}
		rolesRestored := err == nil && len(rolesLeft(d.Plan, c.before, s)) == 0
		spoilt := why != "" || (c.disturbed != "" && rolesRestored)
		if c.left == "" || spoilt || time.Now().After(until) {
			break
		}
		if c.left != said {
			said = c.left
			d.Say("Waiting for the pair to recover: %s.", strings.TrimSuffix(said, "."))
		}
		time.Sleep(pollInterval)
	}
	if c.disturbed == "" && !c.after.At.IsZero() {
		c.disturbed = Disturbance(c.before, c.after)
	}
	c.ended = time.Now()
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
		return r, fmt.Errorf("a drill of a different version did not end the fault %q: end it by hand, then remove %s",
			r.Fault, history.RecordPath(n.RunDir))
	}
	if err := n.undo(ctx, f, r); err != nil {
		return r, fmt.Errorf("ending the fault of an earlier drill: %w", err)
	}
	_, err := n.undone(f, r)
	return r, err
}

// Recover takes the lock and calls Restore. It retries for a while, because the director might still be starting.
func (n *Node) Recover(ctx context.Context) (Record, error) {
	lock, err := n.lock()
	if err != nil {
		return Record{}, err
	}
	defer lock.Close()
	until := time.Now().Add(settleTimeout)
	for {
		r, err := n.Restore(ctx)
		if err == nil || time.Now().After(until) {
			return r, err
		}
		time.Sleep(undoAgain)
	}
}
