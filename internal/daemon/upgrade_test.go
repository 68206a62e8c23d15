package daemon

import (
	"errors"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/api"
)

func TestUpgradeIsJudgedByRolesAndCounters(t *testing.T) {
	since := time.Unix(1000, 0)
	// The first count of connections is that of the service, the second that of its real server.
	status := func(release string, since time.Time, connections ...uint64) api.Status {
		s := api.Status{
			Release:   release,
			Processes: []api.ProcessStatus{{Role: "speaker", Down: 4}},
			Routers:   []api.RouterStatus{{Name: "edge", State: "master", Since: since, Reason: "no master heard"}},
		}
		for i, n := range connections {
			stats := &api.Stats{Connections: n}
			if i == 0 {
				s.Services = append(s.Services, api.ServiceStatus{Name: "web", Listen: "vip", Stats: stats})
				continue
			}
			server := api.RealStatus{Address: netip.MustParseAddrPort("192.0.2.11:80"), Stats: stats}
			s.Services[0].Real = append(s.Services[0].Real, server)
		}
		return s
	}
	maintained := func(release string, since time.Time) api.Status {
		s := status(release, since)
		s.Routers[0].State = "init"
		s.Routers[0].Reason = "maintenance"
		return s
	}
	later := since.Add(time.Nanosecond)
	r := JudgeUpgrade(maintained("1", since), maintained("2", later))
	if len(r.Changed) > 0 {
		t.Errorf("in maintenance, changed: %q", r.Changed)
	}
	changesByTrackerState := map[api.Health]int{"down": 0, "up": 1}
	for tracker, changes := range changesByTrackerState {
		backup := status("1", since)
		backup.Routers[0].State = "backup"
		backup.Routers[0].Trackers = []api.TrackerStatus{{State: tracker}}
		if r := JudgeUpgrade(backup, maintained("2", since)); len(r.Changed) != changes {
			t.Errorf("a backup whose tracker was %s has left the election, changed: %q", tracker, r.Changed)
		}
	}
	starting := status("1", since)
	starting.Routers[0].State = "unknown"
	if r := JudgeUpgrade(starting, status("2", since)); len(r.Changed) > 0 {
		t.Errorf("from a speaker that had just started, changed: %q", r.Changed)
	}
	before := status("1", since, 7, 7)
	before.Services = append(before.Services, api.ServiceStatus{Name: "not loaded"})
	tests := []struct {
		name  string
		after api.Status
		want  UpgradeReport
	}{
		{
			name:  "all goes on",
			after: status("2", since, 7, 8),
			want: UpgradeReport{
				From:    "1",
				To:      "2",
				Silent:  4,
				Adopted: 2,
				Changed: []string{},
			},
		},
		{
			name:  "a server is loaded anew",
			after: status("2", since, 7, 0),
			want: UpgradeReport{
				From:    "1",
				To:      "2",
				Silent:  4,
				Adopted: 1,
				Changed: []string{"192.0.2.11:80 of web at vip is gone, or was deleted and added again"},
			},
		},
		{
			name:  "a server is gone",
			after: status("2", since, 7),
			want: UpgradeReport{
				From:    "1",
				To:      "2",
				Silent:  4,
				Adopted: 1,
				Changed: []string{"192.0.2.11:80 of web at vip is gone, or was deleted and added again"},
			},
		},
		{
			name:  "the role was lost meanwhile",
			after: status("2", later, 7, 7),
			want: UpgradeReport{
				From:    "1",
				To:      "2",
				Silent:  4,
				Adopted: 2,
				Changed: []string{"edge was master and is master (no master heard)"},
			},
		},
	}
	for _, test := range tests {
		if diff := cmp.Diff(test.want, JudgeUpgrade(before, test.after)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", test.name, diff)
		}
	}
}

func TestNextProgramThatLeavesAProcessBehindIsNotWaitedFor(t *testing.T) {
	program := filepath.Join(t.TempDir(), "haldir")
	if err := os.WriteFile(program, []byte("#!/bin/sh\nsleep 2 &\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	d := Daemon{Log: OpenLog(io.Discard, "supervisor")}
	err := d.examineNext(t.Context(), program)
	if !errors.Is(err, exec.ErrWaitDelay) || !strings.Contains(err.Error(), program) {
		t.Errorf("examining it = %v, want %v", err, exec.ErrWaitDelay)
	}
}

func TestVersionOfTheNextProgram(t *testing.T) {
	tests := []struct {
		running, next string // the second is a shell script
		older         bool
	}{
		{"0.6.0", "echo haldir 0.5.0 d1c5c7bdb5cd", true},
		{"0.6.0 ffffffffffff", "echo haldir 0.6.0 000000000000", false},
		{"0.6.0", "echo haldir v0.10.0-rc1", false},
		{"0.9.0", "echo haldir 0.10.0", false},
		{"0.10.0", "echo haldir 0.9.0", true},
		{"0.6.1", "echo haldir 0.6.0", true},
		{"0.6.0", "echo haldir development", true},
		{"0.6.0", "exit 2", true},
		{"nightly", "echo haldir nightly", false},
	}
	for _, test := range tests {
		program := filepath.Join(t.TempDir(), "haldir")
		if err := os.WriteFile(program, []byte("#!/bin/sh\n"+test.next), 0o755); err != nil {
			t.Fatal(err)
		}
		d := Daemon{Release: test.running}
		if got := d.nextIsOlder(t.Context(), program); got != test.older {
			t.Errorf("%q is older than %s: %t, want %t", test.next, test.running, got, test.older)
		}
	}
}
