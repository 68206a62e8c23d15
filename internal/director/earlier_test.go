package director

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/apply"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/control"
	"github.com/haldir-lb/haldir/internal/desired"
	"github.com/haldir-lb/haldir/internal/notify"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// reopened reads a file, and returns its content as the present version would write it.
func reopened[T any](t *testing.T, path string) []byte {
	t.Helper()
	var v T
	if err := statefile.Load(path, &v); err != nil {
		t.Error(err)
	}
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// contains reports whether the JSON value all has everything that part has. It may have more keys.
func contains(all, part any) bool {
	switch part := part.(type) {
	case map[string]any:
		table, ok := all.(map[string]any)
		for key, value := range part {
			ok = ok && contains(table[key], value)
		}
		return ok
	case []any:
		list, ok := all.([]any)
		return ok && slices.EqualFunc(list, part, contains)
	}
	return all == part
}

// testdata/earlier has files of haldir 0.1.0, see docs/compatibility.md.
func TestFilesOfEarlierVersionsAreRead(t *testing.T) {
	for name, reopen := range map[string]func(*testing.T, string) []byte{
		"run/connection-sync.json": reopened[[]ipvsctl.SyncDaemon],
		"run/leaving.json":         reopened[[]desired.RemovedDest],
		"run/notify.json":          reopened[map[string]notify.State],
		"run/services.json":        reopened[apply.RecordedServices],
		"run/timeouts.json":        reopened[ipvsctl.HeldTimeouts],
		"run/will.json":            reopened[apply.CleanupPlan],
		"state/health.json":        reopened[healthCache],
		"state/maintenance.json":   reopened[control.Maintenance],
		"state/overrides.json":     reopened[desired.Overrides],
	} {
		path := filepath.Join("testdata/earlier", name)
		file, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		var was, now any
		understood := reopen(t, path)
		if err := json.Unmarshal(file, &was); err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(understood, &now); err != nil {
			t.Fatal(err)
		}
		if !contains(now, was) {
			t.Errorf("%s has\n%s\nbut a director reads\n%s", name, file, understood)
		}
	}
	last, err := readLastConfig("testdata/earlier/run/in-force")
	if want := []config.Text{{Name: "haldir.toml", Text: "as before"}}; err != nil || !slices.Equal(last.running, want) {
		t.Errorf("the running configuration is %v, %v, want %v", last.running, err, want)
	}
}

// The node stays in maintenance, and keeps its orders and events.
func TestNodeUsesFilesOfEarlierVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := single(t)
		defer n.end()
		for from, to := range map[string]string{"run": n.runDir, "state": n.state} {
			if err := os.CopyFS(to, os.DirFS(filepath.Join("testdata/earlier", from))); err != nil {
				t.Fatal(err)
			}
		}
		n.start()
		settle(10 * time.Second)
		status, err := n.director.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if status.Maintenance == nil || status.Maintenance.Reason != "new kernel" {
			t.Errorf("maintenance is %+v", status.Maintenance)
		}
		if real := status.Services[0].Real[0]; len(real.Overrides) != 1 || real.Overrides[0].Reason != "new disk" {
			t.Errorf("the first real server is %+v, want it drained", real)
		}
		if lines, _ := n.events(0); !slices.Contains(lines, "transition edge: backup to master (master silent)") {
			t.Errorf("events %q", lines)
		}
		if text := strings.Join(status.Problems, "\n"); strings.Contains(text, n.runDir) || strings.Contains(text, n.state) {
			t.Errorf("problems with files: %s", text)
		}
	})
}

// Not even root can read or write this state directory. The node runs, reports the problem, and refuses
// orders that it could not save.
func TestUnusableStateDirectoryIsAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := single(t)
		defer n.end()
		n.state = filepath.Join(n.state, "loop")
		if err := os.Symlink(n.state, n.state); err != nil {
			t.Fatal(err)
		}
		n.start()
		settle(10 * time.Second)
		status, err := n.director.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if text := strings.Join(status.Problems, "\n"); !strings.Contains(text, overridesOf(n)) || !strings.Contains(text, "events are kept only in memory") {
			t.Errorf("problems %s", text)
		}
		if result, err := n.director.Maintenance(t.Context(), control.MaintenanceRequest{On: true, Force: true}); err == nil && result.Done {
			t.Errorf("the maintenance was not saved, but the result is %+v", result)
		}
	})
}

func overridesOf(n *node) string { return filepath.Join(n.state, "overrides.json") }
