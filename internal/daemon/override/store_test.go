package override

import (
	"log/slog"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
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

func viewAt(second int64) nodeview.View {
	return nodeview.View{Index: nodeview.NewIndex(configtest.Pair("lvs1")), Now: timeAt(second)}
}

func timeAt(second int64) time.Time { return time.Unix(1e9+second, 0) }

var withoutServers = nodeview.View{Index: nodeview.NewIndex(&config.Config{}), Now: timeAt(2)}

// viewWithPeer returns a view in which the other node runs, and has some overrides.
func viewWithPeer(second int64, theirs desired.Overrides) nodeview.View {
	v := viewAt(second)
	m := peermsg.Message{Node: "lvs2", Overrides: theirs.ForPeers()}
	v.Peers = []peermsg.Peer{{Message: m, Last: v.Now}}
	return v
}

// storeAfter returns a new store after one order.
func storeAfter(t *testing.T, action string, second int64) *Store {
	store := NewStore(nil, nil, quiet)
	_, err := store.Apply(viewAt(second), api.Order{Action: action, Service: "web", Real: "192.0.2.12"}, "alice")
	testenv.Must(t, err)
	return store
}

func TestNewestOrderWinsEvenIfItRevokedNothing(t *testing.T) {
	const disabledAt = 2
	overridesLeft := map[int64]int{disabledAt - 1: 1, disabledAt + 1: 0}
	for enabledAt, want := range overridesLeft {
		disabled := storeAfter(t, "disable", disabledAt)
		enabled := storeAfter(t, "enable", enabledAt)
		v := viewAt(4)
		enabled.Merge(v, api.Exchange{At: v.Now, Overrides: disabled.Shared()})
		disabled.Merge(v, api.Exchange{At: v.Now, Overrides: enabled.Shared()})
		if len(disabled.Active()) != want || len(enabled.Active()) != want {
			t.Errorf("enabled at %d: %v and %v, want %d overrides on each node",
				enabledAt, disabled.Active(), enabled.Active(), want)
		}
	}
}

// The director applies and saves the orders when their revision changes.
func TestOrderOfAnotherNodeChangesTheRevision(t *testing.T) {
	store := NewStore(nil, nil, quiet)
	v := viewAt(2)
	before := store.Revision()
	theirs := storeAfter(t, "disable", 1)
	store.Merge(v, api.Exchange{At: v.Now, Overrides: theirs.Shared()})
	if store.Revision() == before {
		t.Error("the revision is unchanged")
	}
}

func TestOnlyARollbackRestoresADroppedOrder(t *testing.T) {
	overridesRestored := map[bool]int{byRollback: 1, byReload: 0}
	for back, want := range overridesRestored {
		store := storeAfter(t, "disable", 1)
		lines := store.Reconfigure(withoutServers, byReload)
		if len(lines) != 1 || len(store.Active()) != 0 {
			t.Fatalf("without the server: %q, %v", lines, store.Active())
		}
		store = NewStore(store.Active(), store.Records(), quiet) // a crash
		store.Reconfigure(withoutServers, byRollback)
		store.Reconfigure(viewAt(2), back)
		wantRecords := 1 - want // the one order is either active or a record
		if len(store.Active()) != want || len(store.Records()) != wantRecords {
			t.Errorf("back is %v: %v and the records %v, want %d overrides", back, store.Active(), store.Records(), want)
		}
	}
}

func TestWaitingMaintenanceEndsWithItsKey(t *testing.T) {
	store := NewStore(nil, nil, quiet)
	v := viewAt(1)
	store.SetKeys(v, []string{"old"})
	store.RecordMaintenance("lvs2", maintenanceOn, api.Override{At: v.Now})
	events := store.SetKeys(v, []string{"new", "old"})
	if len(events) != 0 || !store.MaintenanceOf("lvs2").Waits() {
		t.Errorf("with a second key: %v, %v", events, store.Records())
	}
	events = store.SetKeys(v, []string{"new"})
	if len(events) != 1 || store.MaintenanceOf("lvs2").Waits() {
		t.Errorf("without its key: %v, %v", events, store.Records())
	}
}

// The other node may still be following the maintenance that this order ends.
func TestWaitingEndOfAMaintenanceOutlivesANewKey(t *testing.T) {
	store := NewStore(nil, nil, quiet)
	v := viewAt(1)
	store.SetKeys(v, []string{"old"})
	store.RecordMaintenance("lvs2", maintenanceOff, api.Override{At: v.Now})
	events := store.SetKeys(v, []string{"new"})
	if len(events) != 0 || !store.MaintenanceOf("lvs2").Waits() {
		t.Errorf("with a new key: %v, %v", events, store.Records())
	}
	events = store.SetKeys(v, nil)
	if len(events) != 1 || store.MaintenanceOf("lvs2").Waits() {
		t.Errorf("without any key: %v, %v", events, store.Records())
	}
}

func TestLateResultOfAMaintenanceDoesNotReplaceANewerOrder(t *testing.T) {
	tests := map[string]bool{
		"alice on lvs1": true,
		"bob":           false, // bob gives a command of his own on lvs2
	}
	for by, wantOff := range tests {
		lvs1 := NewStore(nil, nil, quiet)
		lvs2 := NewStore(nil, nil, quiet)
		lvs1.RecordMaintenance("lvs2", maintenanceOn, api.Override{By: "alice on lvs1", At: timeAt(1)})
		lvs2.Merge(viewAt(1), api.Exchange{At: timeAt(1), Overrides: lvs1.Shared()})

		lvs1.RecordMaintenance("lvs2", maintenanceOff, api.Override{By: "alice on lvs1", At: timeAt(2)})
		lvs2.RecordMaintenance("lvs2", maintenanceOn, api.Override{By: by, At: timeAt(3), Ended: timeAt(3)})

		lvs2.Merge(viewAt(4), api.Exchange{At: timeAt(4), Overrides: lvs1.Shared()})
		if last := lvs2.MaintenanceOf("lvs2"); last.Revoked != wantOff {
			t.Errorf("after a maintenance by %s, the last record is %+v, want off: %v", by, last, wantOff)
		}
	}
}

func TestOverrideOfAServerThatIsRemovedAndAddedAgain(t *testing.T) {
	kept := storeAfter(t, "disable", 1).Active()
	tests := map[string]struct {
		added nodeview.View
		want  int
	}{
		"ends for a node that is away":        {viewAt(3), 0},
		"ends for an old state folder":        {viewWithPeer(3, nil), 0},
		"holds if a running node has kept it": {viewWithPeer(3, kept), 1},
	}
	for name, test := range tests {
		here := storeAfter(t, "disable", 1)
		there := storeAfter(t, "disable", 1)
		exchange := func(v nodeview.View) {
			there.Merge(viewAt(4), api.Exchange{At: v.Now, Overrides: here.Shared()})
			here.Merge(v, api.Exchange{At: v.Now, Overrides: there.Shared()})
		}
		here.Reconfigure(withoutServers, byReload)
		here.Reconfigure(withoutServers, byReload) // another change
		here = NewStore(here.Active(), here.Records(), quiet)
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
	here := storeAfter(t, "drain", 1)
	there := storeAfter(t, "undrain", 4000)
	here.SetKeys(viewAt(1), []string{"key"})
	here.EndDrains(viewAt(3600), desired.KernelReading{})
	repeat := func(v nodeview.View) []journal.Event {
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
	there.Merge(v, api.Exchange{At: v.Now, Overrides: here.Shared()})
	got := there.Active()
	if len(got) != 1 || !got[0].Ended.IsZero() {
		t.Errorf("the other node has %v, want a drain that waits for its connections", got)
	}
}
