package override

import (
	"log/slog"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var quiet = slog.New(slog.DiscardHandler)

func viewAt(second int64) node.View {
	return node.View{Index: node.NewIndex(configtest.Pair("lvs1")), Now: time.Unix(1e9+second, 0)}
}

// ordered returns a new book after one order.
func ordered(t *testing.T, action string, second int64) *Book {
	b := NewBook(nil, nil, quiet)
	_, err := b.Apply(viewAt(second), api.Order{Action: action, Service: "web", Real: "192.0.2.12"}, "alice")
	testenv.Must(t, err)
	return b
}

func TestNewestOrderWinsEvenIfItRevokedNothing(t *testing.T) {
	for enabledAt, want := range map[int64]int{1: 1, 3: 0} {
		disabled, enabled, v := ordered(t, "disable", 2), ordered(t, "enable", enabledAt), viewAt(4)
		enabled.Merge(v, api.Exchange{At: v.Now, Orders: disabled.Shared()})
		disabled.Merge(v, api.Exchange{At: v.Now, Orders: enabled.Shared()})
		if len(disabled.Active()) != want || len(enabled.Active()) != want {
			t.Errorf("enabled at %d: %v and %v, want %d overrides on each node", enabledAt, disabled.Active(), enabled.Active(), want)
		}
	}
}

// The director applies and saves the orders when their revision changes.
func TestOrderOfAnotherNodeChangesTheRevision(t *testing.T) {
	b, v := NewBook(nil, nil, quiet), viewAt(2)
	before := b.Revision()
	if b.Merge(v, api.Exchange{At: v.Now, Orders: ordered(t, "disable", 1).Shared()}); b.Revision() == before {
		t.Error("the revision is unchanged")
	}
}

func TestOnlyARollbackRestoresADroppedOrder(t *testing.T) {
	for back, want := range map[bool]int{true: 1, false: 0} {
		b := ordered(t, "disable", 1)
		if lines := b.Reconfigure(&config.Config{}, false); len(lines) != 1 || len(b.Active()) != 0 {
			t.Fatalf("without the server: %q, %v", lines, b.Active())
		}
		b = NewBook(b.Active(), b.Records(), quiet) // a crash
		b.Reconfigure(&config.Config{}, true)
		if b.Reconfigure(configtest.Pair("lvs1"), back); len(b.Active()) != want || len(b.Records()) != 0 {
			t.Errorf("back is %v: %v and the records %v, want %d overrides", back, b.Active(), b.Records(), want)
		}
	}
}

func TestWaitingMaintenanceEndsWithItsKey(t *testing.T) {
	b, v := NewBook(nil, nil, quiet), viewAt(1)
	b.SetKeys(v, []string{"old"})
	b.RecordMaintenance("lvs2", true, api.Override{At: v.Now})
	if events := b.SetKeys(v, []string{"new", "old"}); len(events) != 0 || !b.MaintenanceOf("lvs2").Waits() {
		t.Errorf("with a second key: %v, %v", events, b.Records())
	}
	if events := b.SetKeys(v, []string{"new"}); len(events) != 1 || b.MaintenanceOf("lvs2").Waits() {
		t.Errorf("without its key: %v, %v", events, b.Records())
	}
}
