package ipvsctl_test

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

func masterDaemon(id uint8) ipvsctl.SyncDaemon {
	return ipvsctl.SyncDaemon{Role: ipvsctl.SyncMaster, Interface: "eth1", ID: id}
}

func TestDefaultsOfASyncDaemonAreNoDifference(t *testing.T) {
	plain := masterDaemon(1)
	explicit := plain
	explicit.Group = netip.MustParseAddr("224.0.0.81")
	explicit.Port = 8848
	explicit.TTL = 1
	limited := plain
	limited.MaxLen = 1000
	tests := map[string]struct {
		running, desired ipvsctl.SyncDaemon
		same             bool
	}{
		"the kernel names its defaults":  {explicit, plain, true},
		"the caller names them":          {plain, explicit, true},
		"the kernel has chosen a length": {limited, plain, true},
		"the caller asks for a length":   {plain, limited, false},
	}
	for name, test := range tests {
		if got := test.running.Same(test.desired); got != test.same {
			t.Errorf("%s: Same = %v", name, got)
		}
	}
}

// The IDs of sync daemons that a test treats specially.
const (
	stuckID   = 8 // it cannot be stopped
	foreignID = 9 // another program has started it
)

// syncKernel fails to stop the daemon with stuckID.
type syncKernel struct{ *ipvstest.FakeSync }

func (k syncKernel) StopSync(ctx context.Context, d ipvsctl.SyncDaemon) error {
	if d.ID == stuckID {
		return errors.New("no luck")
	}
	return k.FakeSync.StopSync(ctx, d)
}

func TestReconcileSyncReportsWhatItDid(t *testing.T) {
	const daemon = "the master sync daemon on eth1 with id "
	tests := map[string]struct {
		before, after   uint8 // the ID of the running daemon; 1 is desired
		changes, failed []string
	}{
		"it is running": {before: 1, after: 1},
		"the ID has changed": {
			before:  2,
			after:   1,
			changes: []string{"stopping " + daemon + "2", "starting " + daemon + "1"},
		},
		"the old one does not stop": {
			before: stuckID,
			after:  stuckID,
			failed: []string{"stopping " + daemon + "8: no luck"},
		},
		"another program has the role": {
			before: foreignID,
			after:  foreignID,
			failed: []string{
				"starting " + daemon + "1: another program has started " + daemon + "9" +
					" (remedy: ipvsadm --stop-daemon master)",
			},
		},
	}
	owned := func(d ipvsctl.SyncDaemon) bool { return d.ID != foreignID }
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			k := syncKernel{&ipvstest.FakeSync{Interfaces: []string{"eth1"}}}
			if err := k.StartSync(t.Context(), masterDaemon(test.before)); err != nil {
				t.Fatal(err)
			}
			result, err := ipvsctl.ReconcileSync(t.Context(), k, []ipvsctl.SyncDaemon{masterDaemon(1)}, owned)
			if err != nil {
				t.Fatal(err)
			}
			if !slices.Equal(result.Changes, test.changes) {
				t.Errorf("changes %q, want %q", result.Changes, test.changes)
			}
			if failed := slicesx.Map(result.Failed, error.Error); !slices.Equal(failed, test.failed) {
				t.Errorf("failures %q, want %q", failed, test.failed)
			}
			if len(result.Live) != 1 || result.Live[0].ID != test.after {
				t.Errorf("daemons %v, want one with id %d", result.Live, test.after)
			}
		})
	}
}

func TestSyncQueueIsLimitedOnlyOnRequest(t *testing.T) {
	isLimit := func(s ipvsctl.SyncSetting) bool { return s.Name == "sync_qlen_max" }
	for queue, want := range map[uint32]string{0: "", 5000: "5000"} {
		got, _ := slicesx.Find(ipvsctl.SyncSettings(10*time.Second, 1, queue), isLimit)
		if got.Value != want {
			t.Errorf("with a queue of %d, sync_qlen_max is %q, want %q", queue, got.Value, want)
		}
	}
}
