package reload

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/problems"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// willing is a node without services that accepts every configuration.
type willing struct{ Node }

func (willing) Outage(context.Context) (Outage, error) { return Outage{}, nil }

func (willing) Preview(_ context.Context, running, _ *config.Config) (Preview, error) {
	return Preview{Inputs: eligibility.Inputs{Config: running}}, nil
}
func (willing) Activate(context.Context, Candidate) ([]string, error) { return nil, nil }
func (willing) AwaitHost(context.Context) (apply.Outcome, error)      { return apply.Outcome{}, nil }

func fileOf(host int) []config.Text {
	const text = "[[vrrp]]\nname = \"edge\"\ninterface = \"eth0\"\nrouter_id = 51\n" +
		"priority = { a = 150, b = 100 }\naddresses = [\"192.0.2.%d/24\"]\n"
	return []config.Text{{Name: "haldir.toml", Text: fmt.Sprintf(text, host)}}
}

// startReloader returns the reloader of node b, which runs fileOf(1).
func startReloader(t *testing.T) *Reloader {
	log := slog.New(slog.DiscardHandler)
	path := filepath.Join(t.TempDir(), "haldir.toml")
	loadOptions := load.Options{Node: "b"}
	env := nodeview.Env{
		Background: t.Context(),
		Go:         func(f func()) { f() },
		Record:     func(journal.Event) {},
		Problems:   problems.NewSet(log),
		Log:        log,
	}
	state := statefile.StateFolder(t.TempDir(), env.Problems)
	t.Cleanup(func() { testenv.Must(t, state.Wait(context.Background())) })
	options := Options{
		Path:        path,
		Reloading:   func() {},
		Ready:       func() {},
		RunFolder:   statefile.RunFolder(t.TempDir(), env.Problems),
		StateFolder: state,
		LoadTexts: func(texts []config.Text, _ config.HostValues) (*config.Config, error) {
			return load.Texts(texts, loadOptions)
		},
		Load: func(_ *config.Config, files []config.Text) (*config.Config, error) {
			if files == nil {
				return load.Files(path, loadOptions)
			}
			return load.Texts([]config.Text{{Name: path, Text: files[0].Text}}, loadOptions)
		},
	}
	r := New(willing{}, options, env)
	text := fileOf(1)[0].Text
	testenv.Must(t, os.WriteFile(path, []byte(text), 0o600))
	_, err := r.First(false /* restarted */)
	testenv.Must(t, err)
	return r
}

func reconfigure(t *testing.T, r *Reloader, request api.ReconfigureRequest) api.ReloadResult {
	t.Helper()
	result, err := r.Reconfigure(t.Context(), request, AllNodes)
	testenv.Must(t, err)
	return result
}

// requestFromA returns the request with which node a passes its files on.
func requestFromA(files []config.Text) api.ReconfigureRequest {
	return api.ReconfigureRequest{
		Confirm: api.MillisecondsOf(time.Minute),
		Change:  &api.Change{From: "a", Files: files},
	}
}

func TestNodeDoesNotReturnToTheFilesOfAnotherOne(t *testing.T) {
	r := startReloader(t)
	result := reconfigure(t, r, requestFromA(fileOf(1)))
	if !result.Applied || result.Until != nil || r.State().previous != nil {
		t.Errorf("%+v, and it would return to %v", result, r.State().previous)
	}
}

func TestCorrectedFilesAreInstalledAfterARollback(t *testing.T) {
	r := startReloader(t)
	localChanges := 0
	r.OnLocalChange(func() []string {
		localChanges++
		return nil
	})
	for _, host := range []int{2, 3} {
		files := fileOf(host)
		want := files[0].Text
		result := reconfigure(t, r, requestFromA(files))
		_, err := r.Confirm(t.Context(), AllNodes, func(Installed) {})
		text, _ := os.ReadFile(r.Path)
		if err != nil || string(text) != want {
			t.Fatalf("%+v, %v, and the file is %s", result, err, text)
		}
		reconfigure(t, r, api.ReconfigureRequest{Previous: true})
	}
	reconfigure(t, r, requestFromA(fileOf(4)))
	reconfigure(t, r, api.ReconfigureRequest{Previous: true})
	if localChanges != 2 {
		t.Errorf("%d changes of only this node, want the two rollbacks of confirmed changes", localChanges)
	}
}

func TestRefusedFilesOfAnotherNodeAreNoProblemOfTheOwnOnes(t *testing.T) {
	r := startReloader(t)
	invalid := fileOf(256) // no address ends with 256
	result := reconfigure(t, r, requestFromA(invalid))
	if result.Applied || r.State().Last != nil {
		t.Errorf("%+v, and the last reload is %+v", result, r.State().Last)
	}
}

func TestTokenIsNotInstalledForAllUsers(t *testing.T) {
	r := startReloader(t)
	files := fileOf(1)
	testenv.Must(t, os.Chmod(r.Path, 0o644))
	files[0].Text += "[vrrp.notify]\nfault = { url = \"http://127.0.0.1:9/hook/TOKEN\" }\n"
	reconfigure(t, r, requestFromA(files))
	_, err := r.Confirm(t.Context(), AllNodes, func(Installed) {})
	testenv.Must(t, err)
	text, _ := os.ReadFile(r.Path)
	info, err := os.Stat(r.Path)
	testenv.Must(t, err)
	if mode := info.Mode().Perm(); mode != 0o640 {
		t.Errorf("the file has the mode %o, want 640", mode)
	}
	if !strings.Contains(string(text), "TOKEN") {
		t.Errorf("the file lacks the token: %s", text)
	}
}
