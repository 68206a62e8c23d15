package cli_test

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/drill"
	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// drillBackend is a master that fails the test if a drill starts.
type drillBackend struct {
	fixedBackend
	t       *testing.T
	changes []string // of a reload
	notes   chan api.DrillNote
}

func (d drillBackend) NoteDrill(_ context.Context, n api.DrillNote) (api.DrillNote, error) {
	d.notes <- n
	return n, nil
}

func (d drillBackend) Failback(context.Context, api.FailbackRequest) (api.FailoverResult, error) {
	return api.FailoverResult{}, nil
}

func (d drillBackend) Reconfigure(_ context.Context, r api.ReconfigureRequest) (api.ReloadResult, error) {
	if !r.DryRun {
		d.t.Error("the configuration was reloaded")
	}
	return api.ReloadResult{Changes: d.changes}, nil
}

func (d drillBackend) Failover(context.Context, api.FailoverRequest) (api.FailoverResult, error) {
	d.t.Error("it handed over")
	return api.FailoverResult{}, nil
}

// healthyMaster returns the status of lvs1, the master of a healthy pair.
func healthyMaster(config string) api.Status {
	return api.Status{
		At:        time.Now(),
		Node:      "lvs1",
		Release:   release,
		Config:    api.ConfigStatus{Path: config},
		Pair:      api.PairStatus{State: "ok", Text: "OK: lvs1 serves, lvs2 can take over.", By: []string{"lvs1"}},
		Routers:   []api.RouterStatus{{Name: "edge", State: "master", Interface: "lo"}},
		Directors: []api.DirectorStatus{{Node: "lvs2"}},
	}
}

func TestRefusedDrillHasReason(t *testing.T) {
	testenv.Root(t)
	config := writeConfig(t, router+service)
	tests := []struct {
		name    string
		args    string
		change  func(*api.Status)
		changes []string
		want    int
		says    string
	}{
		{
			name: "the plan",
			args: "--dry-run",
			want: exitDone,
			says: "Expected  Open connections are cut",
		},
		{
			name: "the plan of a silent node",
			args: "node --dry-run",
			want: exitDone,
			says: "An outage of up to 3610 ms, according to the timers",
		},
		{
			name: "another budget",
			args: "node --dry-run --max-outage 4s --max-lost 7",
			want: exitDone,
			says: "An outage of at most 4000 ms and at most 7 lost requests",
		},
		{
			name: "no terminal",
			want: exitUsage,
			says: "use --yes",
		},
		{
			name: "a pair that is not well",
			args: "--yes",
			change: func(s *api.Status) {
				s.Pair = api.PairStatus{State: "not redundant", Lines: []string{"lvs2 is in maintenance"}}
			},
			want: exitUsage,
			says: "lvs2 is in maintenance",
		},
		{
			name:   "another version",
			args:   "--yes",
			change: func(s *api.Status) { s.Release = "0.9" },
			want:   exitUsage,
			says:   "haldir upgrade",
		},
		{
			name:    "other files",
			args:    "--yes",
			changes: []string{"edge: priority 150 is 140"},
			want:    exitUsage,
			says:    "haldir reload",
		},
		{
			name: "an interface that no router uses",
			args: "interface eth9 --yes",
			want: exitUsage,
			says: `no virtual router uses interface "eth9": choose lo`,
		},
		{
			name: "a time that is too long",
			args: "--for 1h",
			want: exitUsage,
			says: "between 1s and 10m0s",
		},
		{
			name: "a wrong day",
			args: "--not-on tomorrow",
			want: exitUsage,
			says: "2030-12-24",
		},
		{
			name: "a day without drills",
			args: "--yes --not-on 2000-01-01..2999-12-31",
			want: exitDone,
			says: "drills are not allowed on",
		},
		{
			name: "an unknown fault",
			args: "earthquake",
			want: exitUsage,
			says: `unknown command "earthquake"`,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			status := healthyMaster(config)
			if test.change != nil {
				test.change(&status)
			}
			master := drillBackend{status: status, t: t, changes: test.changes}
			dir := serveBackend(t, master)
			args := strings.Fields("drill " + test.args)
			args = append(args, "--run-dir", dir, "--state-dir", filepath.Join(dir, "state"))
			got, _, stderr := haldir(args...)
			if got != test.want || !strings.Contains(stderr, test.says) {
				t.Errorf("exit status %d, %q; want %d, %q", got, stderr, test.want, test.says)
			}
		})
	}
}

func TestFailedDrillBlocksOthersUntilAccepted(t *testing.T) {
	testenv.Root(t)
	notes := make(chan api.DrillNote, 1)
	config := writeConfig(t, router+service)
	status := healthyMaster(config)
	master := drillBackend{status: status, t: t, notes: notes}
	dir := serveBackend(t, master)
	failed := report.Report{
		ID:     "1",
		From:   time.Now(),
		Fault:  report.Fault{Name: "node"},
		Result: report.Failed,
		Reason: "Too slow.",
	}
	if err := history.Keep(dir, failed); err != nil {
		t.Fatal(err)
	}
	steps := []struct {
		args string
		want int
		says string
	}{
		{"drill --dry-run", exitUsage, "haldir drill accept"},
		{"drill report", exitDone, "Failed: Too slow."},
		{"drill accept", exitDone, "accepted the failed node drill"},
		{"drill accept", exitDone, "there is no failed drill"},
		{"drill --dry-run", exitDone, "Drill failover on lvs1"},
	}
	for _, step := range steps {
		args := append(strings.Fields(step.args), "--run-dir", dir, "--state-dir", dir)
		got, stdout, stderr := haldir(args...)
		if got != step.want || !strings.Contains(stdout+stderr, step.says) {
			t.Errorf("%s: exit status %d, %q, %q; want %d, %q", step.args, got, stdout, stderr, step.want, step.says)
		}
	}
	want := api.DrillNote{Fault: "node", What: "accepted"}
	if len(notes) != 1 {
		t.Fatalf("the journal lacks %+v", want)
	}
	if got := <-notes; got != want {
		t.Errorf("the journal has %+v, want %+v", got, want)
	}
}

// The test writes the record and the report like a drill that was killed.
func TestRestoreEndsFaultOfKilledDrill(t *testing.T) {
	testenv.Root(t)
	dir := serveBackend(t, drillBackend{
		fixedBackend: fixedBackend{status: healthyMaster("")},
		t:            t,
		notes:        make(chan api.DrillNote, 1),
	})
	state := filepath.Join(dir, "state")
	unfinished := report.Report{
		ID:     "1",
		From:   time.Now(),
		Fault:  report.Fault{Name: "failover"},
		Result: report.NotMeasured,
		Reason: "It did not end.",
	}
	if err := history.Keep(state, unfinished); err != nil {
		t.Fatal(err)
	}
	record := drill.Record{Report: "1", Fault: "failover", Began: time.Now()}
	if err := statefile.Save(history.RecordPath(dir), record); err != nil {
		t.Fatal(err)
	}
	checkCommand := func(command string, status int, want string) {
		t.Helper()
		got, stdout, stderr := haldir("drill", command, "--run-dir", dir, "--state-dir", state)
		if got != status || !strings.Contains(stdout+stderr, want) {
			t.Errorf("%s: exit status %d, %q, %q; want %d, %q", command, got, stdout, stderr, status, want)
		}
	}
	lock, err := supervisor.LockAs(dir, history.LockName) // as if the drill were running
	if err != nil {
		t.Fatal(err)
	}
	checkCommand("report", exitUsage, "a drill is running")
	checkCommand("restore", exitProblem, "another drill is running")
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	checkCommand("restore", exitDone, "ended the fault left by the failover drill")
	checkCommand("report", exitDone, "The fault has ended.")
	checkCommand("restore", exitDone, "nothing to restore")
}
