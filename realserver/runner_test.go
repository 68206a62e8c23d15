package realserver

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestApplyAndRemoveInOrder(t *testing.T) {
	const conf = "net/ipv4/conf/"
	tests := []struct {
		name, forward  string
		apply, removal []string
	}{
		{
			name:    "dr",
			forward: "dr",
			apply: []string{
				conf + "all/arp_announce = 2", conf + "all/arp_ignore = 1",
				conf + "eth0/arp_announce = 2", conf + "eth0/arp_ignore = 1",
				"silences [about 192.0.2.100]",
				"+ 192.0.2.100/32 on lo",
			},
			removal: []string{
				"- 192.0.2.100/32 on lo",
				"silences []",
				conf + "eth0/arp_ignore = 0", conf + "eth0/arp_announce = 1",
				conf + "all/arp_ignore = 0", conf + "all/arp_announce = 0",
			},
		},
		{
			name:    "tun",
			forward: "tun",
			apply: []string{
				"tunl0 MTU 1480", "tunl0 up",
				conf + "all/arp_announce = 2", conf + "all/arp_ignore = 1",
				conf + "eth0/arp_announce = 2", conf + "eth0/arp_ignore = 1", conf + "tunl0/rp_filter = 2",
				"silences [about 192.0.2.100]", "clamps [192.0.2.100:80 to 1440]",
				"+ 192.0.2.100/32 on tunl0",
			},
			removal: []string{
				"- 192.0.2.100/32 on tunl0",
				"clamps []", "silences []",
				"tunl0 down", "tunl0 MTU 1476",
				conf + "tunl0/rp_filter = 1", conf + "eth0/arp_ignore = 0", conf + "eth0/arp_announce = 1",
				conf + "all/arp_ignore = 0", conf + "all/arp_announce = 0",
			},
		},
		{
			name:    "nat",
			forward: "nat",
			apply:   []string{conf + "all/accept_redirects = 0", conf + "eth0/accept_redirects = 0"},
			removal: []string{conf + "eth0/accept_redirects = 1", conf + "all/accept_redirects = 1"},
		},
		{
			name:    "redirect",
			forward: "redirect",
			apply:   []string{"redirects [tcp 192.0.2.100:80 to port 8080]"},
			removal: []string{"redirects []"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := newBench(t)
			before := b.String()
			wanted := service("web", tt.forward, "192.0.2.100:80", "192.0.2.11")
			wanted.Protocol = "tcp"
			if tt.forward == "redirect" {
				wanted = redirected("web", "192.0.2.100:80", "192.0.2.11", 8080)
			}
			state := desired(t, wanted)
			if err := b.Apply(t.Context(), state); err != nil {
				t.Fatal(err)
			}
			if d := cmp.Diff(tt.apply, b.changes); d != "" {
				t.Errorf("apply (-want +got):\n%s", d)
			}
			b.changes = nil
			if err := b.Apply(t.Context(), state); err != nil || len(b.changes) != 0 {
				t.Errorf("the second apply: %v, changes %q, want none", err, b.changes)
			}
			b.expectUndone(before)
			if d := cmp.Diff(tt.removal, b.changes); d != "" {
				t.Errorf("remove (-want +got):\n%s", d)
			}
			b.changes = nil
			if err := b.Remove(t.Context()); err != nil || len(b.changes) != 0 {
				t.Errorf("the second remove: %v, changes %q, want none", err, b.changes)
			}
		})
	}
}

func TestApplyRemovesUnwantedItems(t *testing.T) {
	b := newBench(t)
	before := b.String()
	if err := b.Apply(t.Context(), everyMode(t)); err != nil {
		t.Fatal(err)
	}
	dr := desired(t, service("dr", "dr", "192.0.2.101:80", "192.0.2.11"))
	if err := b.Apply(t.Context(), dr); err != nil {
		t.Fatal(err)
	}
	want := newBench(t)
	if err := want.Apply(t.Context(), dr); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(want.String(), b.String()); d != "" {
		t.Errorf("after the second apply (-want +got):\n%s", d)
	}
	b.expectUndone(before)
}

// Without rules for ARP, only the sysctls hide the VIP, which the log reports.
func TestApplyWorksWithoutARPRules(t *testing.T) {
	b := newBench(t)
	b.noARP = true
	before := b.String()
	state := desired(t, service("web", "dr", "192.0.2.100:80", "192.0.2.11"))
	if err := b.Apply(t.Context(), state); err != nil {
		t.Fatal(err)
	}
	want := Finding{
		Item:     "ARP silence about 192.0.2.100",
		Want:     "in force",
		Got:      "not possible with this kernel",
		OK:       true,
		Services: []string{"web"},
	}
	findings, err := b.Verify(t.Context(), state)
	if err != nil || !hasFinding(findings, want) {
		t.Errorf("findings %+v (%v), want among them %+v", findings, err, want)
	}
	b.expectUndone(before)
}

func TestApplyKeepsStricterSysctl(t *testing.T) {
	b := newBench(t)
	b.setForeign("net/ipv4/conf/eth0/arp_ignore", "2")
	before := b.String()
	state := desired(t, service("web", "dr", "192.0.2.100:80", "192.0.2.11"))
	if err := b.Apply(t.Context(), state); err != nil {
		t.Fatal(err)
	}
	if got := b.sysctls["net/ipv4/conf/eth0/arp_ignore"]; got != "2" {
		t.Errorf("arp_ignore = %s, want the 2 that was there", got)
	}
	b.expectUndone(before)
}

func TestForeignAddressStopsApplyBeforeAnyChange(t *testing.T) {
	tests := []struct {
		name string
		has  netif.PresentAddress
		want string
	}{
		{
			name: "by hand on lo",
			has:  present("lo", "192.0.2.100/32", untagged),
			want: "setting up the real server: another program has already added 192.0.2.100 to lo, as 192.0.2.100/32; " +
				"nothing was changed (remedy: find that program and stop it, then: ip address del 192.0.2.100/32 dev lo)",
		},
		{
			name: "with the network's mask on lo",
			has:  present("lo", "192.0.2.100/24", untagged),
			want: "setting up the real server: another program has already added 192.0.2.100 to lo, as 192.0.2.100/24; " +
				"nothing was changed (remedy: find that program and stop it, then: ip address del 192.0.2.100/24 dev lo)",
		},
		{
			name: "on the interface",
			has:  present("eth0", "192.0.2.100/24", untagged),
			want: "setting up the real server: another program has already added 192.0.2.100 to eth0, as 192.0.2.100/24; " +
				"nothing was changed (remedy: find that program and stop it, then: " +
				"sysctl -w net.ipv4.conf.eth0.promote_secondaries=1 && ip address del 192.0.2.100/24 dev eth0)",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := newBench(t)
			b.addresses = append(b.addresses, tt.has)
			err := b.Apply(t.Context(), everyMode(t))
			var foreign *ForeignAddressError
			if !errors.As(err, &foreign) {
				t.Fatalf("error = %v, want a ForeignAddressError", err)
			}
			if foreign.Has != tt.has || err.Error() != tt.want {
				t.Errorf("error = %v\nwant    %s", err, tt.want)
			}
			if len(b.changes) != 0 || b.files() != nil {
				t.Errorf("changes %q and files %q, want none", b.changes, b.files())
			}
		})
	}
}

func TestApplyAcceptsVIPOfLocalDirector(t *testing.T) {
	b := newBench(t)
	held := present("eth0", "192.0.2.100/24", netif.Protocol)
	b.addresses = append(b.addresses, held)
	before := b.String()
	state := everyMode(t)
	state.Directs = true
	if err := b.Apply(t.Context(), state); err != nil {
		t.Fatal(err)
	}
	// The director loses the role and gets it again.
	for range 2 {
		b.dropAddress(held)
		if err := b.Apply(t.Context(), state); err != nil {
			t.Fatal(err)
		}
		b.addresses = append(b.addresses, held)
		if err := b.Apply(t.Context(), state); err != nil {
			t.Fatal(err)
		}
	}
	b.expectUndone(before)
}

func TestFailedFirstApplyIsUndone(t *testing.T) {
	tests := []struct {
		name  string
		spoil func(b bench)
		want  string
	}{
		{
			name:  "/proc/sys is read-only",
			spoil: func(b bench) { b.readOnly = true },
			want:  "read-only file system",
		},
		{
			name:  "no ipip in the kernel",
			spoil: func(b bench) { b.noIPIP = true },
			want:  "remedy: load the kernel module ipip",
		},
		{
			name:  "an address is refused",
			spoil: func(b bench) { b.addError = syscall.EPERM },
			want:  "adding address 192.0.2.100/32 on lo: operation not permitted",
		},
		{
			name:  "the interface has vanished",
			spoil: func(b bench) { b.removeInterface("eth0") },
			want:  "reading sysctl net/ipv4/conf/eth0/accept_redirects: file does not exist",
		},
		{
			name:  "lo is down",
			spoil: func(b bench) { b.links["lo"] = netif.Tunnel{Name: "lo", Exists: true} },
			want:  "interface lo is down instead of up (remedy: ip link set lo up)",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := newBench(t)
			tt.spoil(b)
			before := b.String()
			err := b.Apply(t.Context(), everyMode(t))
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("error = %v, want %q in it", err, tt.want)
			}
			if d := cmp.Diff(before, b.String()); d != "" {
				t.Errorf("the host (-before +after):\n%s", d)
			}
			if left := b.files(); len(left) != 0 {
				t.Errorf("files %q are left", left)
			}
		})
	}
}

// removeInterface removes an interface and its sysctls.
func (f *fake) removeInterface(ifname string) {
	for path := range f.sysctls {
		if strings.HasPrefix(path, "net/ipv4/conf/"+ifname+"/") {
			delete(f.sysctls, path)
		}
	}
}

func TestMissingStateDirStopsApplyBeforeAnyChange(t *testing.T) {
	b := newBench(t)
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	b.StateDir = filepath.Join(file, "run")
	err := b.Apply(t.Context(), everyMode(t))
	if err == nil || !strings.Contains(err.Error(), "creating the directory for undo records") {
		t.Errorf("error = %v, want one about the directory", err)
	}
	if len(b.changes) != 0 {
		t.Errorf("changes %q, want none", b.changes)
	}
}

func TestFailedLaterApplyKeepsWorkingItems(t *testing.T) {
	dr := desired(t, service("web", "dr", "192.0.2.100:80", "192.0.2.11"))
	tests := []struct {
		name    string
		earlier State
		before  func(b bench)
	}{
		{"a VIP", dr, func(bench) {}},
		{"a VIP whose records are lost", dr, func(b bench) { b.loseRecords() }},
		{"sysctls alone", natOnly(t), func(bench) {}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := newBench(t)
			if err := b.Apply(t.Context(), tt.earlier); err != nil {
				t.Fatal(err)
			}
			tt.before(b)
			b.addError = errors.New("no memory")
			err := b.Apply(t.Context(), everyMode(t))
			if err == nil || !strings.Contains(err.Error(), "no memory") {
				t.Errorf("error = %v, want the kernel's", err)
			}
			workedBefore := State{Sysctls: tt.earlier.Sysctls, Addresses: tt.earlier.Addresses}
			findings, err := b.Verify(t.Context(), workedBefore)
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range findings {
				if !f.OK && f.Want != absent {
					t.Errorf("what worked before does no longer: %+v", f)
				}
			}
		})
	}
}

// loseRecords deletes the records and makes the current state the original one.
func (b bench) loseRecords() {
	if err := os.RemoveAll(b.StateDir); err != nil {
		b.t.Fatal(err)
	}
	b.original = maps.Clone(b.sysctls)
}

func TestRemoveKeepsChangesOfOtherPrograms(t *testing.T) {
	b := newBench(t)
	var log strings.Builder
	b.Log = slog.New(slog.NewTextHandler(&log, nil))
	others := []netif.PresentAddress{
		present("eth0", "192.0.2.200/24", netif.Protocol), // of a director
		present("lo", "192.0.2.201/32", untagged),         // of another program
	}
	b.setForeign("net/ipv4/conf/all/arp_ignore", "1") // set by that program for its VIP
	b.setForeign("net/ipv4/conf/all/arp_announce", "2")
	b.addresses = append(b.addresses, others...)
	before := b.String()
	if err := b.Apply(t.Context(), everyMode(t)); err != nil {
		t.Fatal(err)
	}
	b.sysctls["net/ipv4/conf/eth0/arp_announce"] = "0" // changed by another program after Apply
	if err := b.Remove(t.Context()); err != nil {
		t.Fatal(err)
	}
	const want = `msg="sysctl not restored: another program changed it" ` +
		`sysctl=net/ipv4/conf/eth0/arp_announce value=0 earlier=1`
	if !strings.Contains(log.String(), want) {
		t.Errorf("log = %s\nwant %s in it", log.String(), want)
	}
	b.sysctls["net/ipv4/conf/eth0/arp_announce"] = "1"
	if d := cmp.Diff(before, b.String()); d != "" {
		t.Errorf("the rest of the host (-before +after):\n%s", d)
	}
}

func TestRemoveKeepsTunnelUsedByAnotherProgram(t *testing.T) {
	b := newBench(t)
	if err := b.Apply(t.Context(), everyMode(t)); err != nil {
		t.Fatal(err)
	}
	theirs := present("tunl0", "10.9.0.1/24", untagged)
	b.addresses = append(b.addresses, theirs)
	err := b.Remove(t.Context())
	want := "undoing the real server: setting tunl0 down: another program added 10.9.0.1/24 to it " +
		"(remedy: ip address del 10.9.0.1/24 dev tunl0, or keep the device)"
	if err == nil || err.Error() != want {
		t.Errorf("error = %v\nwant    %s", err, want)
	}
	if !b.links["tunl0"].Up {
		t.Error("tunl0 is down")
	}
	for _, a := range b.addresses {
		if a.Ours {
			t.Errorf("the VIP %s is still there", a.Prefix)
		}
	}
}

func TestRemoveKeepsTunnelThatWasUpBefore(t *testing.T) {
	b := newBench(t)
	b.links["tunl0"] = netif.Tunnel{Name: "tunl0", Exists: true, Up: true}
	b.putAddress("tunl0", "10.9.0.1/24", untagged)
	before := b.String()
	if err := b.Apply(t.Context(), everyMode(t)); err != nil {
		t.Fatal(err)
	}
	b.expectUndone(before)
}

func TestRemoveDeletesUnfinishedRecord(t *testing.T) {
	b := newBench(t)
	before := b.String()
	if err := b.Apply(t.Context(), everyMode(t)); err != nil {
		t.Fatal(err)
	}
	unfinished := b.file(tunnelRecord + ".new")
	if err := os.WriteFile(unfinished, []byte(`{"ver`), 0o600); err != nil {
		t.Fatal(err)
	}
	b.expectUndone(before)
}

func TestRemoveKeepsHidingVIPsAfterFailure(t *testing.T) {
	b := newBench(t)
	if err := b.Apply(t.Context(), everyMode(t)); err != nil {
		t.Fatal(err)
	}
	b.changes = nil
	b.delError = errors.New("device busy")
	err := b.Remove(t.Context())
	if err == nil || !strings.Contains(err.Error(), "removing address 192.0.2.100/32 on lo: device busy") {
		t.Errorf("error = %v, want the kernel's", err)
	}
	if len(b.changes) != 0 {
		t.Errorf("changes = %q, want none", b.changes)
	}
}

func TestDamagedRecordIsSetAside(t *testing.T) {
	writerOf := func(text string) func(string) error {
		return func(path string) error { return os.WriteFile(path, []byte(text), 0o600) }
	}
	tests := map[string]func(path string) error{
		"torn":               writerOf(`{"version":2,"bo`),
		"of another version": writerOf(`{"version":9}`),
		"a folder":           func(path string) error { return os.Mkdir(path, 0o700) },
	}
	for name, damage := range tests {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			spoil := func() {
				t.Helper()
				path := b.file(tunnelRecord)
				testenv.Must(t, os.MkdirAll(b.StateDir, 0o700))
				testenv.Must(t, os.RemoveAll(path))
				testenv.Must(t, damage(path))
			}
			kept := b.file(tunnelRecord) + ".damaged"
			spoil()
			if err := b.Apply(t.Context(), everyMode(t)); err != nil {
				t.Fatal(err)
			}
			if len(b.Lost) != 1 || !strings.Contains(b.Lost[0], "kept as "+kept) {
				t.Errorf("lost: %q, want that the record is kept as %s", b.Lost, kept)
			}
			spoil()
			err := b.Remove(t.Context())
			if err == nil || !strings.Contains(err.Error(), "kept as "+kept) {
				t.Errorf("Remove = %v, want the new name of the damaged file", err)
			}
			if there, err := b.Applied(t.Context()); there || err != nil {
				t.Errorf("afterwards the setup still counts as applied: %v, %v", there, err)
			}
		})
	}
}

func TestTunnelRecordOfEarlierBootIsIgnored(t *testing.T) {
	b := newBench(t)
	if err := b.Apply(t.Context(), everyMode(t)); err != nil {
		t.Fatal(err)
	}
	rebooted := newBench(t)
	rebooted.StateDir = b.StateDir
	rebooted.record = b.record
	if err := os.Remove(b.record); err != nil { // the record of package netif, which has its own tests
		t.Fatal(err)
	}
	rebooted.setForeign("kernel/random/boot_id", "boot-2")
	rebooted.links["tunl0"] = netif.Tunnel{Name: "tunl0", Exists: true, Up: true} // by the system's configuration
	before := rebooted.String()
	if err := rebooted.Apply(t.Context(), everyMode(t)); err != nil {
		t.Fatal(err)
	}
	rebooted.expectUndone(before)
}

func TestCancelledApplyIsUndone(t *testing.T) {
	b := newBench(t)
	before := b.String()
	ctx, cancel := context.WithCancel(t.Context())
	b.onChange = cancel // cancels after the first change
	if err := b.Apply(ctx, everyMode(t)); !errors.Is(err, context.Canceled) {
		t.Errorf("error = %v, want %v", err, context.Canceled)
	}
	if d := cmp.Diff(before, b.String()); d != "" {
		t.Errorf("the host (-before +after):\n%s", d)
	}
}
