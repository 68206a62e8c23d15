package drill

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// Node gives access to the haldir on this node.
type Node struct {
	Client *api.Client
	RunDir string
	// StateDir contains the reports.
	StateDir string
	// Vanish stops the host of a killed node from answering at the VIPs, without telling the other nodes.
	Vanish func(ctx context.Context, runDir string) error

	// startLock prevents a killed node from starting. It is nil if this process did not kill the node.
	startLock *os.File
	killed    time.Time // when this process killed the node
}

func (n *Node) status(ctx context.Context) (api.Status, error) {
	bounded, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	return n.Client.Status(bounded)
}

// note adds an entry to the journal of this node. If the director process is not running, note waits for it. Errors do
// not matter to the drill.
func (n *Node) note(f Fault, r Record, what, detail string) {
	note := api.DrillNote{Fault: f.Name, What: what, Detail: detail, Reason: r.Reason, Moves: f.Moves}
	ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
	defer cancel()
	for {
		err := n.Client.NoteDrill(ctx, note)
		if !api.Missing(err) {
			return
		}
		if err := syncx.Sleep(ctx, pollInterval); err != nil {
			return
		}
	}
}

// recordUndone removes the record of a fault that has ended. It notes the end in the journal. It also notes the end in
// the preliminary report, in case the drill dies before it writes the final report.
func (n *Node) recordUndone(f Fault, r Record) (Moment, error) {
	err := statefile.Remove(history.RecordPath(n.RunDir))
	m := momentOf(Undone, err)
	if f.undo != nil && err == nil {
		_ = history.TakenBack(n.StateDir, r.Report, m.At) // does not matter to the drill
		n.note(f, r, journal.DrillTakenBack, "")
	}
	return m, err
}

// recordRefused leaves a fault to the operator. It removes the record, so that nothing retries later, and notes the
// reason in the journal.
func (n *Node) recordRefused(f Fault, refusal error) (Moment, error) {
	n.note(f, Record{}, journal.DrillNotTakenBack, refusal.Error())
	err := errors.Join(refusal, statefile.Remove(history.RecordPath(n.RunDir)))
	return momentOf(Undone, err), err
}
