package director

import (
	"encoding/json"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

// queued is a link with waiting messages.
type queued chan supervisor.Message

func (queued) Send(string, string, any) error       { return nil }
func (q queued) Receive() <-chan supervisor.Message { return q }
func (queued) Close() error                         { return nil }

func (q queued) transition(t *testing.T, to vrrp.State) {
	t.Helper()
	body, err := json.Marshal(vrrp.Transition{Router: "edge", To: to, Reason: vrrp.ReasonMasterDown, At: time.Now()})
	if err != nil {
		t.Fatal(err)
	}
	q <- supervisor.Message{Kind: speaker.KindTransition, Body: body}
}

// With a separate update for each of a thousand routers, the last address would be seconds late.
func TestWaitingTransitionsNeedOneUpdate(t *testing.T) {
	const together = 100
	link := make(queued, together)
	for range together / 2 {
		link.transition(t, vrrp.Backup)
		link.transition(t, vrrp.Master)
	}
	d := newIdleDirector(t, configtest.Pair("lvs1"), Options{Speaker: link})

	d.handleSpeakerMessages(<-link)
	d.reconcile(time.Now())

	if len(link) != 0 || d.host.generation != 1 {
		t.Errorf("%d messages are left and the host got %d desired states, want 0 and 1", len(link), d.host.generation)
	}
	if got := d.roles.byName["edge"]; got.State != vrrp.Master {
		t.Errorf("the role is %v, want that of the last message", got.State)
	}
	if got := d.host.desired.Addresses; len(got) != 1 {
		t.Errorf("the host is to have %+v, want the address of the last role", got)
	}
}

// After batchLimit values, the loop handles other events first, and the remaining values later.
func TestHandleBatchLosesNothing(t *testing.T) {
	waiting := make(chan int, 3*batchLimit)
	for i := range cap(waiting) {
		waiting <- i
	}
	handled := 0
	for len(waiting) > 0 {
		handleBatch(<-waiting, waiting, func(i int) {
			if i != handled {
				t.Fatalf("%d follows %d", i, handled-1)
			}
			handled++
		})
	}
	if handled != cap(waiting) {
		t.Errorf("%d values were handled, want %d", handled, cap(waiting))
	}
}

// A link keeps only the newest message about a router, so the report of a second master may have replaced that of the
// takeover.
func TestReplacedTransitionIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		_, last := n.events(0)
		recordTransition := func(from, to vrrp.State, reason vrrp.Reason) {
			v := vrrp.Transition{
				Router: "edge",
				From:   from,
				To:     to,
				Reason: reason,
				At:     time.Now(),
				Master: netip.MustParseAddr("192.0.2.2"),
			}
			err := n.director.do(t.Context(), func() {
				n.director.recordTransition(v)
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		recordTransition(vrrp.Master, vrrp.Backup, vrrp.ReasonHigherPriority)
		recordTransition(vrrp.Master, vrrp.Master, vrrp.ReasonRival)
		settle(time.Second)
		lines, _ := n.events(last)
		want := "transition edge: backup to master (took over from a lower priority)"
		if !slices.Contains(lines, want) {
			t.Errorf("events %q, want %q among them", lines, want)
		}
	})
}

// A later message about the same role must not replace the reason of its change.
func TestTransitionKeepsItsReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		var moved []vrrp.Reason
		err := n.director.do(t.Context(), func() {
			d := n.director
			transitions := []vrrp.Transition{
				{Router: "edge", From: vrrp.Master, To: vrrp.Backup, Reason: vrrp.ReasonHigherPriority},
				{Router: "edge", From: vrrp.Backup, To: vrrp.Master, Reason: vrrp.ReasonMasterDown},
				{
					Router: "edge",
					From:   vrrp.Master,
					To:     vrrp.Master,
					Reason: vrrp.ReasonRival,
					Master: netip.MustParseAddr("192.0.2.2"),
				},
			}
			for _, v := range transitions {
				v.At = time.Now()
				d.recordTransition(v)
			}
			events, _ := d.journal.After(0, time.Now())
			for _, e := range events {
				if e.Kind == journal.KindTransition {
					moved = append(moved, vrrp.Reason(e.Reason))
				}
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		want := []vrrp.Reason{vrrp.ReasonHigherPriority, vrrp.ReasonMasterDown}
		if !slices.Equal(moved, want) {
			t.Errorf("the reasons of the changes are %q, want %v", moved, want)
		}
		role := n.director.roles.byName["edge"]
		if role.Reason != vrrp.ReasonMasterDown {
			t.Errorf("the reason of the role is %q, want %q: hooks get it again after a split brain",
				role.Reason, vrrp.ReasonMasterDown)
		}
	})
}
