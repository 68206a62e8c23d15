package override

import (
	"log/slog"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var quiet = slog.New(slog.DiscardHandler)

// Arguments of Reconfigure and RecordMaintenance.
const (
	byRollback = true
	byReload   = false

	maintenanceOn  = true
	maintenanceOff = false
)

func viewAt(second int64) node.View {
	return node.View{Index: node.NewIndex(configtest.Pair("lvs1")), Now: timeAt(second)}
}

func timeAt(second int64) time.Time { return time.Unix(1e9+second, 0) }

var withoutServers = node.View{Index: node.NewIndex(&config.Config{}), Now: timeAt(2)}

// viewWithPeer returns a view in which the other node runs, and has some overrides.
func viewWithPeer(second int64, theirs desired.Overrides) node.View {
	v := viewAt(second)
	m := peer.Message{Node: "lvs2", Orders: theirs.PeerOrders()}
	v.Peers = []peer.Peer{{Message: m, Last: v.Now}}
	return v
}

// bookAfter returns a new book after one order.
func bookAfter(t *testing.T, action string, second int64) *Book {
	b := NewBook(nil, nil, quiet)
	_, err := b.Apply(viewAt(second), api.Order{Action: action, Service: "web", Real: "192.0.2.12"}, "alice")
	testenv.Must(t, err)
	return b
}

func TestNewestOrderWinsEvenIfItRevokedNothing(t *testing.T) {
	const disabledAt = 2
	overridesLeft := map[int64]int{disabledAt - 1: 1, disabledAt + 1: 0}
	for enabledAt, want := range overridesLeft {
		disabled := bookAfter(t, "disable", disabledAt)
		enabled := bookAfter(t, "enable", enabledAt)
		v := viewAt(4)
		enabled.Merge(v, api.Exchange{At: v.Now, Orders: disabled.Shared()})
		disabled.Merge(v, api.Exchange{At: v.Now, Orders: enabled.Shared()})
		if len(disabled.Active()) != want || len(enabled.Active()) != want {
			t.Errorf("enabled at %d: %v and %v, want %d overrides on each node",
				enabledAt, disabled.Active(), enabled.Active(), want)
		}
	}
}

// The director applies and saves the orders when their revision changes.
func TestOrderOfAnotherNodeChangesTheRevision(t *testing.T) {
	b := NewBook(nil, nil, quiet)
	v := viewAt(2)
	before := b.Revision()
	theirs := bookAfter(t, "disable", 1)
	b.Merge(v, api.Exchange{At: v.Now, Orders: theirs.Shared()})
	if b.Revision() == before {
		t.Error("the revision is unchanged")
	}
}

func TestOnlyARollbackRestoresADroppedOrder(t *testing.T) {
	overridesRestored := map[bool]int{byRollback: 1, byReload: 0}
	for back, want := range overridesRestored {
		b := bookAfter(t, "disable", 1)
		lines := b.Reconfigure(withoutServers, byReload)
		if len(lines) != 1 || len(b.Active()) != 0 {
			t.Fatalf("without the server: %q, %v", lines, b.Active())
		}
		b = NewBook(b.Active(), b.Records(), quiet) // a crash
		b.Reconfigure(withoutServers, byRollback)
		b.Reconfigure(viewAt(2), back)
		wantRecords := 1 - want // the one order is either active or a record
		if len(b.Active()) != want || len(b.Records()) != wantRecords {
			t.Errorf("back is %v: %v and the records %v, want %d overrides", back, b.Active(), b.Records(), want)
		}
	}
}

func TestWaitingMaintenanceEndsWithItsKey(t *testing.T) {
	b := NewBook(nil, nil, quiet)
	v := viewAt(1)
	b.SetKeys(v, []string{"old"})
	b.RecordMaintenance("lvs2", maintenanceOn, api.Override{At: v.Now})
	events := b.SetKeys(v, []string{"new", "old"})
	if len(events) != 0 || !b.MaintenanceOf("lvs2").Waits() {
		t.Errorf("with a second key: %v, %v", events, b.Records())
	}
	events = b.SetKeys(v, []string{"new"})
	if len(events) != 1 || b.MaintenanceOf("lvs2").Waits() {
		t.Errorf("without its key: %v, %v", events, b.Records())
	}
}

// The other node may still be following the maintenance that this order ends.
func TestWaitingEndOfAMaintenanceOutlivesANewKey(t *testing.T) {
	b := NewBook(nil, nil, quiet)
	v := viewAt(1)
	b.SetKeys(v, []string{"old"})
	b.RecordMaintenance("lvs2", maintenanceOff, api.Override{At: v.Now})
	events := b.SetKeys(v, []string{"new"})
	if len(events) != 0 || !b.MaintenanceOf("lvs2").Waits() {
		t.Errorf("with a new key: %v, %v", events, b.Records())
	}
	events = b.SetKeys(v, nil)
	if len(events) != 1 || b.MaintenanceOf("lvs2").Waits() {
		t.Errorf("without any key: %v, %v", events, b.Records())
	}
}

func TestLateResultOfAMaintenanceDoesNotReplaceANewerOrder(t *testing.T) {
	tests := map[string]bool{
		"alice on lvs1": true,
		"bob":           false, // bob gives a command of his own on lvs2
	}
	for by, wantOff := range tests {
		lvs1 := NewBook(nil, nil, quiet)
		lvs2 := NewBook(nil, nil, quiet)
		lvs1.RecordMaintenance("lvs2", maintenanceOn, api.Override{By: "alice on lvs1", At: timeAt(1)})
		lvs2.Merge(viewAt(1), api.Exchange{At: timeAt(1), Orders: lvs1.Shared()})

		lvs1.RecordMaintenance("lvs2", maintenanceOff, api.Override{By: "alice on lvs1", At: timeAt(2)})
		lvs2.RecordMaintenance("lvs2", maintenanceOn, api.Override{By: by, At: timeAt(3), Ended: timeAt(3)})

		lvs2.Merge(viewAt(4), api.Exchange{At: timeAt(4), Orders: lvs1.Shared()})
		if last := lvs2.MaintenanceOf("lvs2"); last.Revoked != wantOff {
			t.Errorf("after a maintenance by %s, the last record is %+v, want off: %v", by, last, wantOff)
		}
	}
}

func TestOverrideOfAServerThatIsRemovedAndAddedAgain(t *testing.T) {
	kept := bookAfter(t, "disable", 1).Active()
	tests := map[string]struct {
		added node.View
		want  int
	}{
		"ends for a node that is away":        {viewAt(3), 0},
		"ends for an old state folder":        {viewWithPeer(3, nil), 0},
		"holds if a running node has kept it": {viewWithPeer(3, kept), 1},
	}
	for name, test := range tests {
		here := bookAfter(t, "disable", 1)
		there := bookAfter(t, "disable", 1)
		exchange := func(v node.View) {
			there.Merge(viewAt(4), api.Exchange{At: v.Now, Orders: here.Shared()})
			here.Merge(v, api.Exchange{At: v.Now, Orders: there.Shared()})
		}
		here.Reconfigure(withoutServers, byReload)
		here.Reconfigure(withoutServers, byReload) // another change
		here = NewBook(here.Active(), here.Records(), quiet)
		exchange(withoutServers)
		if len(there.Active()) != 1 {
			t.Errorf("%s: it has ended on the node that still has the server", name)
		}
		here.Reconfigure(test.added, byReload)
		exchange(viewAt(4))
		if len(here.Active()) != test.want || len(there.Active()) != test.want {
			t.Errorf("%s: %v and %v, want %d overrides on each node", name, here.Active(), there.Active(), test.want)
		}
	}
}

func TestRepeatedDrainIsNewerThanAnUndrainOnTheOtherNode(t *testing.T) {
	here := bookAfter(t, "drain", 1)
	there := bookAfter(t, "undrain", 4000)
	here.SetKeys(viewAt(1), []string{"key"})
	here.EndDrains(viewAt(3600), desired.KernelReading{})
	repeat := func(v node.View) []journal.Event {
		events, err := here.Apply(v, api.Order{Action: "drain", Service: "web", Real: "192.0.2.12"}, "alice")
		testenv.Must(t, err)
		return events
	}
	bothHaveIt := viewWithPeer(3700, here.Active())
	if events := repeat(bothHaveIt); len(events) != 0 {
		t.Errorf("a drain that both nodes have has begun anew: %v", events)
	}
	v := viewAt(5000)
	repeat(v)
	there.Merge(v, api.Exchange{At: v.Now, Orders: here.Shared()})
	got := there.Active()
	if len(got) != 1 || !got[0].Ended.IsZero() {
		t.Errorf("the other node has %v, want a drain that waits for its connections", got)
	}
}
