package drill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// Moment reports a step of the guard.
type Moment struct {
	At   time.Time `json:"at"`
	Step Step      `json:"step"`
	// Problem is the reason why the step failed, if it did.
	Problem string `json:"problem,omitempty"`
}

// Step is an action of the guard.
type Step string

// The steps of a guard, in order.
const (
	Begun  Step = "begun"  // about to cause the fault
	Done   Step = "done"   // caused the fault
	Undone Step = "undone" // ended the fault
)

const (
	// doTimeout is how long it may take to cause a fault.
	doTimeout = 3 * time.Minute
	// undoTimeout is how long a guard tries to end a fault, and undoRetryDelay the pause between two attempts.
	undoTimeout    = 10 * time.Minute
	undoRetryDelay = time.Second
)

// Guard causes the fault that the record in the run directory describes. It ends the fault when the fault's time is
// over or the channel released is closed, whichever is first. It writes a Moment to output for each step.
func (n *Node) Guard(released <-chan struct{}, output io.Writer) error {
	var r Record
	if err := statefile.Load(history.RecordPath(n.RunDir), &r); err != nil {
		return fmt.Errorf("reading the record of the drill: %w", err)
	}
	f, known := Find(r.Fault)
	if !known {
		return fmt.Errorf("unknown fault %q", r.Fault)
	}
	report := func(m Moment) { _ = json.NewEncoder(output).Encode(m) } // haldir drill may be dead
	over := time.After(time.Until(r.Until))
	report(momentOf(Begun, nil))
	bounded, cancel := context.WithTimeout(context.Background(), doTimeout)
	err := f.do(bounded, n, r)
	cancel()
	report(momentOf(Done, err))
	if err == nil {
		select {
		case <-over:
		case <-released:
		}
	}
	undone, err := n.endFault(f, r)
	report(undone)
	return err
}

// momentOf returns the moment of a step that has just ended.
func momentOf(step Step, err error) Moment {
	m := Moment{At: time.Now(), Step: step}
	if err != nil {
		m.Problem = err.Error()
	}
	return m
}

// endFault ends a fault and removes its record. It retries for undoTimeout.
func (n *Node) endFault(f Fault, r Record) (Moment, error) {
	ctx, cancel := context.WithTimeout(context.Background(), undoTimeout)
	defer cancel()
	for {
		err := n.undo(ctx, f, r)
		if err == nil {
			return n.recordUndone(f, r)
		}
		if errors.Is(err, errFailbackRefused) {
			return n.recordRefused(f, err)
		}
		if timeoutErr := syncx.Sleep(ctx, undoRetryDelay); timeoutErr != nil {
			err = errors.Join(fmt.Errorf("ending the fault %q", f.Name), err)
			return momentOf(Undone, err), err
		}
	}
}

func (n *Node) undo(ctx context.Context, f Fault, r Record) error {
	if f.undo == nil {
		return nil
	}
	return f.undo(ctx, n, r)
}

// Record is saved before the fault starts, so that another process can end the fault if the guard dies.
type Record struct {
	// Report is the ID of the drill's report.
	Report string    `json:"report,omitempty"`
	Fault  string    `json:"fault"`
	Target []string  `json:"target,omitempty"`
	By     string    `json:"by"`
	Reason string    `json:"reason,omitempty"`
	Began  time.Time `json:"began"`
	// Until is when the fault ends.
	Until time.Time `json:"until"`

	// Started describes how haldir was started, if the fault stops it.
	Started *supervisor.Invocation `json:"started,omitempty"`
	// Outage contains the settings that an interface loses when it is taken down.
	Outage *netif.Outage `json:"outage,omitempty"`
}
