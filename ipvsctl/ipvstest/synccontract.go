package ipvstest

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// SyncContract tests an implementation of ipvsctl.SyncHandle. Each call of open must return a handle
// without daemons, and the name of an interface with an address.
func SyncContract(t *testing.T, open func(t *testing.T) (ipvsctl.SyncHandle, string)) {
	tests := map[string]func(*testing.T, ipvsctl.SyncHandle, string){
		"both daemons read back as started":              syncReadsBack,
		"each refusal has its reason":                    syncRefusals,
		"reconciling converges and changes only our own": syncReconciles,
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			h, ifname := open(t)
			test(t, h, ifname)
			for _, d := range syncDaemons(t, h) {
				if err := h.StopSync(callContext(t), d); err != nil {
					t.Errorf("stopping %v: %v", d, err)
				}
			}
		})
	}
}

func syncDaemons(t *testing.T, h ipvsctl.SyncHandle) []ipvsctl.SyncDaemon {
	t.Helper()
	daemons, err := h.SyncDaemons(callContext(t))
	if err != nil {
		t.Fatalf("reading the daemons: %v", err)
	}
	return daemons
}

// wantSync compares the running daemons with want, except for MaxLen, which the kernel chooses.
func wantSync(t *testing.T, h ipvsctl.SyncHandle, want ...ipvsctl.SyncDaemon) {
	t.Helper()
	got := syncDaemons(t, h)
	for i := range got {
		if got[i].MaxLen == 0 {
			t.Errorf("%v has no maximum message length", got[i])
		}
		got[i].MaxLen = 0
	}
	if diff := cmp.Diff(want, got, comparer); diff != "" {
		t.Errorf("unexpected daemons (-want +got):\n%s", diff)
	}
}

// fullSync returns a daemon whose settings differ from the defaults.
func fullSync(role ipvsctl.SyncRole, ifname string) ipvsctl.SyncDaemon {
	return ipvsctl.SyncDaemon{
		Role:      role,
		Interface: ifname,
		ID:        200,
		Group:     netip.MustParseAddr("239.1.2.3"),
		Port:      9000,
		TTL:       3,
	}
}

func syncReadsBack(t *testing.T, h ipvsctl.SyncHandle, ifname string) {
	wantSync(t, h)
	master := fullSync(ipvsctl.SyncMaster, ifname)
	backup := ipvsctl.SyncDaemon{Role: ipvsctl.SyncBackup, Interface: ifname}
	for _, d := range []ipvsctl.SyncDaemon{backup, master} {
		if err := h.StartSync(callContext(t), d); err != nil {
			t.Fatalf("starting %v: %v", d, err)
		}
	}
	backup.Group = netip.MustParseAddr("224.0.0.81")
	backup.Port = 8848
	backup.TTL = 1
	wantSync(t, h, master, backup)
	if err := h.StopSync(callContext(t), master); err != nil {
		t.Errorf("stopping %v: %v", master, err)
	}
	wantSync(t, h, backup)
}

func syncRefusals(t *testing.T, h ipvsctl.SyncHandle, ifname string) {
	d := ipvsctl.SyncDaemon{Role: ipvsctl.SyncMaster, Interface: ifname, ID: 7}
	if err := h.StopSync(callContext(t), d); !errors.Is(err, ipvsctl.ErrNoDaemon) {
		t.Errorf("stopping a daemon that is not running = %v, want %v", err, ipvsctl.ErrNoDaemon)
	}
	elsewhere := d
	elsewhere.Interface = "nosuch0"
	err := h.StartSync(callContext(t), elsewhere)
	if !errors.Is(err, ipvsctl.ErrInvalid) {
		t.Errorf("starting on an interface that is not there = %v, want %v", err, ipvsctl.ErrInvalid)
	}
	unicast := d
	unicast.Group = netip.MustParseAddr("192.0.2.1")
	if err := h.StartSync(callContext(t), unicast); !errors.Is(err, ipvsctl.ErrInvalid) {
		t.Errorf("starting with a group that is not multicast = %v, want %v", err, ipvsctl.ErrInvalid)
	}
	if err := h.StartSync(callContext(t), d); err != nil {
		t.Fatal(err)
	}
	if err := h.StartSync(callContext(t), d); !errors.Is(err, ipvsctl.ErrExist) {
		t.Errorf("starting twice = %v, want %v", err, ipvsctl.ErrExist)
	}
}

func syncReconciles(t *testing.T, h ipvsctl.SyncHandle, ifname string) {
	pair := func(id uint8) []ipvsctl.SyncDaemon {
		return []ipvsctl.SyncDaemon{
			{Role: ipvsctl.SyncMaster, Interface: ifname, ID: id},
			{Role: ipvsctl.SyncBackup, Interface: ifname, ID: id},
		}
	}
	ours := func(d ipvsctl.SyncDaemon) bool { return d.ID == 1 || d.ID == 2 }
	// step reconciles the daemons, and expects exactly the given changes.
	step := func(desired []ipvsctl.SyncDaemon, changes ...string) ipvsctl.SyncResult {
		t.Helper()
		result, err := ipvsctl.ReconcileSync(callContext(t), h, desired, ours)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(result.Changes, changes) {
			t.Errorf("changes = %q, want %q", result.Changes, changes)
		}
		if diff := cmp.Diff(syncDaemons(t, h), result.Live, comparer); diff != "" {
			t.Errorf("the result differs from the running daemons (-running +result):\n%s", diff)
		}
		return result
	}
	change := func(verb, role string, id int) string {
		return fmt.Sprintf("%s the %s sync daemon on %s with id %d", verb, role, ifname, id)
	}

	r := step(pair(1), change("starting", "master", 1), change("starting", "backup", 1))
	if len(r.Failed) > 0 {
		t.Errorf("failures: %v", r.Failed)
	}
	step(pair(1)) // already as desired, so nothing changes
	step(pair(2),
		change("stopping", "master", 1), change("starting", "master", 2),
		change("stopping", "backup", 1), change("starting", "backup", 2))
	step(nil, change("stopping", "master", 2), change("stopping", "backup", 2))

	foreign := ipvsctl.SyncDaemon{Role: ipvsctl.SyncMaster, Interface: ifname, ID: 9}
	if err := h.StartSync(callContext(t), foreign); err != nil {
		t.Fatal(err)
	}
	r = step(pair(1), change("starting", "backup", 1))
	if len(r.Failed) != 1 || !strings.Contains(r.Failed[0].Error(), "another program has started") {
		t.Errorf("failures = %v, want that another program has started the master", r.Failed)
	}
	step(nil, change("stopping", "backup", 1))
	if got := syncDaemons(t, h); len(got) != 1 || got[0].ID != foreign.ID {
		t.Errorf("daemons = %v, want the foreign one untouched", got)
	}
}
