package director

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// A node with a damaged state file joins the election, and reports the consequence.
func TestDamagedFilesStopNoNode(t *testing.T) {
	damages := map[string]func(path string) error{
		"empty":      func(path string) error { return os.WriteFile(path, nil, 0o600) },
		"cut off":    func(path string) error { return os.WriteFile(path, []byte(`[{"ser`), 0o600) },
		"wrong type": func(path string) error { return os.WriteFile(path, []byte(`7`), 0o600) },
		"a pipe":     func(path string) error { return syscall.Mkfifo(path, 0o600) },
	}
	names := []string{
		"state/overrides.json", "state/health.json",
		"run/services.json", "run/connection-sync.json", "run/timeouts.json", "run/in-force", "run/notify.json",
	}
	for _, name := range names {
		for damage, create := range damages {
			t.Run(name+" "+damage, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := newSingleNode(t)
					defer n.end()
					folder, file := filepath.Split(name)
					folders := map[string]string{"state/": n.state, "run/": n.runDir}
					path := filepath.Join(folders[folder], file)
					if err := create(path); err != nil {
						t.Fatal(err)
					}
					n.start()
					synctest.Sleep(10 * time.Second)
					status, err := n.director.backend.Status(t.Context())
					if err != nil || status.Routers[0].State != vrrpstate.Master {
						t.Fatalf("routers %+v, %v, want a master", status.Routers, err)
					}
					if !mentions(status.Problems, path+".damaged") {
						t.Errorf("problems %q do not say where %s is kept", status.Problems, file)
					}
				})
			})
		}
	}
}

// The status shows that the cleanup plan is not saved, until there is room.
func TestUnsavedCleanupPlanIsAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newSingleNode(t)
		defer n.end()
		inTheWay := filepath.Join(n.runDir, "will.json") + ".new"
		if err := os.MkdirAll(filepath.Join(inTheWay, "with something"), 0o755); err != nil {
			t.Fatal(err)
		}
		n.start()
		reportsUnsavedPlan := func() bool {
			settle(2 * time.Second)
			status, err := n.director.backend.Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return mentions(status.Problems, "cannot save the cleanup plan")
		}
		if !reportsUnsavedPlan() {
			t.Error("the status does not report the missing cleanup plan")
		}
		if err := os.RemoveAll(inTheWay); err != nil {
			t.Fatal(err)
		}
		if reportsUnsavedPlan() {
			t.Error("the status still reports the missing cleanup plan, although it can be saved again")
		}
		var last apply.CleanupPlan
		err := statefile.Load(filepath.Join(n.runDir, "will.json"), &last)
		if err != nil || len(last.Routers) != 1 {
			t.Errorf("the will is %+v, %v", last, err)
		}
	})
}
