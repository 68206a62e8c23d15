package director

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/reload"
)

const notWritten = "an earlier configuration returns"

// blockFile prevents the replacement of a file in the run directory, like a full disk, until makeRoom is called.
func (n *testNode) blockFile(name string) (makeRoom func()) {
	n.t.Helper()
	inTheWay := filepath.Join(n.runDir, name+".new")
	if err := os.MkdirAll(filepath.Join(inTheWay, "with something"), 0o755); err != nil {
		n.t.Fatal(err)
	}
	return func() {
		n.t.Helper()
		if err := os.RemoveAll(inTheWay); err != nil {
			n.t.Fatal(err)
		}
	}
}

// editFileAndCrash edits the file and then replaces the director process.
func (n *testNode) editFileAndCrash() {
	n.t.Helper()
	n.setFile(configWithWeight(9), nil)
	n.killDirector()
	n.startDirector()
	settle(20 * time.Second)
}

func TestUnsavedReloadIsAProblemUntilSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		makeRoom := n.blockFile("in-force")
		n.setFile(configWithWeight(7), nil)
		result := n.reconfigure(api.ReconfigureRequest{})
		if !result.Applied || !strings.Contains(result.Problem, notWritten) {
			t.Errorf("%+v, want it applied, with a warning about the result of a crash", result)
		}
		settle(5 * time.Second)
		if got := n.problems(); !strings.Contains(got, notWritten) {
			t.Errorf("problems %q do not say what a crash leads to", got)
		}
		makeRoom()
		settle(2 * time.Second)
		if got := n.problems(); strings.Contains(got, notWritten) {
			t.Errorf("problems %q, although there is room again", got)
		}
		n.editFileAndCrash()
		n.wantWeight("after a crash", 7)
	})
}

// A change that cannot be saved is lost in a crash.
func TestCrashOnFullDiskReturnsToSavedConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.blockFile("in-force")
		n.setFile(configWithWeight(7), nil)
		n.reconfigure(api.ReconfigureRequest{Confirm: api.MillisecondsOf(time.Hour)})
		n.editFileAndCrash()
		n.wantWeight("after a crash", 1)
		got := n.problems()
		if !strings.Contains(got, fileDiffers) || strings.Contains(got, "undone at") {
			t.Errorf("problems %q, want that an earlier configuration is in force, for good", got)
		}
	})
}

// A rollback needs no room, because the previous configuration is already saved.
func TestRollbackOnFullDiskSurvivesCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.setFile(configWithWeight(7), nil)
		n.reconfigure(api.ReconfigureRequest{Confirm: api.MillisecondsOf(time.Minute)})
		n.blockFile("in-force")
		n.reconfigure(api.ReconfigureRequest{Previous: true})
		n.editFileAndCrash()
		n.wantWeight("after a crash", 1)
		got := n.problems()
		if !strings.Contains(got, fileDiffers) || strings.Contains(got, "undone at") {
			t.Errorf("problems %q, want that an earlier configuration is in force, for good", got)
		}
	})
}

// The host may have a new name, under which the configuration does not list it, and templates may
// yield nothing for a while.
func TestRestartedDirectorKeepsTheValuesOfTheHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		was := config.HostValues{Node: "lvs1", Templates: map[string]string{"{{ x }}": "eth0"}}
		n.director.index.Config.HostValues = was
		if err := n.director.reloader.Remember(); err != nil {
			t.Fatal(err)
		}
		n.killDirector()
		_ = n.endDirector()
		n.startDirector()
		settle(time.Second)
		if !reflect.DeepEqual(n.loadedFor, was) {
			t.Errorf("the next director reads the configuration for %+v, want %+v", n.loadedFor, was)
		}
	})
}

// An operator may be replacing the file of a password, or may have removed it. Only a reload reads it again.
func TestRestartedDirectorKeepsSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		password := filepath.Join(t.TempDir(), "password")
		authenticated := fmt.Sprintf("version = 2\nauthentication = { file = %q }\nrouter_id", password)
		authenticated = "linger = '0s'\n" + authenticated // or each restart would take 30 s of the time to confirm
		withPassword := strings.Replace(configText(51, 1), "router_id", authenticated, 1)
		n := startAlone(t, func(n *testNode) {
			n.path = filepath.Join(t.TempDir(), "haldir.toml")
			n.writeConfig(withPassword)
			var err error
			n.memory, err = os.Create(filepath.Join(t.TempDir(), "memory"))
			if err != nil {
				t.Fatal(err)
			}
			if err = os.WriteFile(password, []byte("first"), 0o600); err != nil {
				t.Fatal(err)
			}
		})
		defer n.memory.Close()
		defer n.end()
		wantPassword := func(when, text string) {
			t.Helper()
			settle(20 * time.Second)
			got := ""
			ctx, cancel := context.WithTimeout(t.Context(), time.Second) // the director may have ended
			defer cancel()
			err := n.director.do(ctx, func() { got = n.director.index.Own[0].Authentication })
			if err != nil || got != text {
				t.Fatalf("%s: password %q, %v, want %q", when, got, err, text)
			}
		}
		restart := func() {
			n.killDirector()
			_ = n.endDirector()
			n.startDirector()
		}
		wantPassword("at the start", "first")
		if err := os.WriteFile(password, []byte("2nd"), 0o600); err != nil {
			t.Fatal(err)
		}
		restart()
		wantPassword("after a crash", "first")
		n.reconfigure(api.ReconfigureRequest{Confirm: api.MillisecondsOf(time.Minute)})
		wantPassword("after a reload", "2nd")
		restart()
		wantPassword("after a crash, before the change is confirmed", "2nd")
		settle(time.Minute)
		wantPassword("after the time to confirm", "first")
		if got := n.problems(); !strings.Contains(got, fileDiffers) {
			t.Errorf("problems %q, want that the file differs", got)
		}
		n.reconfigure(api.ReconfigureRequest{})
		wantPassword("after another reload", "2nd")
		if err := os.Remove(password); err != nil {
			t.Fatal(err)
		}
		restart()
		wantPassword("after a crash without the file", "2nd")
		saved, err := os.ReadFile(n.director.files.run.Path(reload.InForceFile))
		if err != nil || bytes.Contains(saved, []byte("2nd")) {
			t.Errorf("%v, saved is %s, want no password", err, saved)
		}
		n.writeConfig(configText(51, 1))
		n.reconfigure(api.ReconfigureRequest{Confirm: api.MillisecondsOf(time.Minute)})
		wantPassword("after a reload without a password", "")
		restart()
		settle(time.Minute)
		wantPassword("after a crash and the rollback of that reload", "2nd")
	})
}

// The files are those that haldir 0.2.0 leaves while a change waits to be confirmed.
func TestUpgradeKeepsUnconfirmedChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.killDirector()
		removeErr := os.Remove(filepath.Join(n.runDir, "in-force"))
		copyErr := os.CopyFS(n.runDir, os.DirFS("testdata/earlier/unconfirmed"))
		if err := errors.Join(removeErr, copyErr); err != nil {
			t.Fatal(err)
		}
		n.applied = map[string]*config.Config{"weight 1": configWithWeight(1), "weight 7": configWithWeight(7)}
		for text, c := range n.applied {
			c.Texts = []config.Text{{Name: "haldir.toml", Text: text}}
		}
		n.startDirector()
		settle(20 * time.Second)
		n.wantWeight("after the upgrade", 7)
		if got := n.problems(); !strings.Contains(got, "undone at") {
			t.Errorf("problems %q, want that the change waits to be confirmed", got)
		}
		for _, name := range []string{"undo.json", "previous"} {
			if _, err := os.Stat(filepath.Join(n.runDir, name)); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s is still there: %v", name, err)
			}
		}
		n.killDirector()
		n.startDirector()
		settle(10 * time.Minute)
		n.wantWeight("after the time to confirm", 1)
	})
}

// Version 0.2.0 renames in-force if it cannot save a change.
func TestUpgradeOnFullDiskReturnsToSavedConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.killDirector()
		path := filepath.Join(n.runDir, "in-force")
		if err := os.Rename(path, path+".earlier"); err != nil {
			t.Fatal(err)
		}
		n.setFile(configWithWeight(7), nil)
		n.startDirector()
		settle(20 * time.Second)
		n.wantWeight("after the upgrade", 1)
		if got := n.problems(); !strings.Contains(got, fileDiffers) {
			t.Errorf("problems %q, want that an earlier configuration is in force", got)
		}
	})
}
