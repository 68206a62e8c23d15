package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/secret"
)

// A shell creates the file with the usual mode.
func TestNewPairKeyCanBeUsedAtOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pair.key")
	file, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := file.Chmod(0o644); err != nil {
		t.Fatal(err)
	}
	var errs bytes.Buffer
	if status := run([]string{"pair", "key"}, file, &errs); status != exitDone || errs.Len() > 0 {
		t.Fatalf("status %d, %s", status, errs.String())
	}
	s := settings{config: filepath.Join(filepath.Dir(path), "haldir.toml")}
	if keys, err := secret.ReadKeys(s.configFolder()); len(keys) != 1 || err != nil {
		t.Errorf("the director reads %d keys, %v", len(keys), err)
	}
}

func TestOrderNamesOtherDirectors(t *testing.T) {
	server := realServer(0, 0)
	server.Others = []api.Partnership{{Node: "lvs2"}, {Node: "lvs3", Problem: "it is silent"}}
	if got, want := describeServer(server), "; also on lvs2; lvs3 will follow when it can be reached: it is silent"; !strings.HasSuffix(got, want) {
		t.Errorf("%q, want it to end with %q", got, want)
	}
}

// The output has the nodes in the order in which they apply the change.
func TestReloadOfThePairIsDescribed(t *testing.T) {
	change := api.ReloadResult{Changes: []string{"a weight"}}
	until := time.Date(2026, 1, 2, 3, 4, 5, 0, time.Local)
	result := api.ReloadResult{Applied: true, Until: &until, Nodes: []api.NodeReload{{Node: "lvs2", ReloadResult: change}, {Node: "lvs1"}, {Node: "lvs3", Later: "it is silent"}}}
	const want = `on lvs2:
a weight
on lvs1:
no difference
lvs3 will follow once the change is confirmed and it can be reached: it is silent
will be undone at 03:04:05 unless you run haldir confirm
`
	if got := describeReload(api.ReconfigureRequest{Pair: true}, result); got != want {
		t.Errorf("%s\nwant:\n%s", got, want)
	}
}

// confirming is a daemon whose other node has a full disk.
type confirming struct{ still }

func (confirming) Confirm(context.Context) (api.ConfirmResult, error) {
	return api.ConfirmResult{Others: []api.Partnership{{Node: "lvs2"}}, Unstored: []api.Unstored{{Node: "lvs2", Problem: "a restart returns"}}}, nil
}

func TestConfirmReportsANodeThatCannotStoreTheChange(t *testing.T) {
	var out, errs bytes.Buffer
	status := run([]string{"confirm", "--run-dir", serveBackend(t, confirming{})}, &out, &errs)
	if status != exitProblem || out.String() != "confirmed: the running configuration stays; also on lvs2\n" || errs.String() != "haldir: lvs2 runs the change, but a restart returns\n" {
		t.Errorf("status %d, %q, %q", status, out.String(), errs.String())
	}
}

func TestRollbackNamesTheNodes(t *testing.T) {
	here := []string{"a weight"}
	for want, result := range map[string]api.ReloadResult{
		"a weight\nrolled back only on this node\n":                                                         {Changes: here},
		"a weight\nrolled back on this node; also on lvs2\n":                                                {Changes: here, Others: []api.Partnership{{Node: "lvs2"}}},
		"a weight\nrolled back on this node; lvs2 follows when its time to confirm is over: it is silent\n": {Changes: here, Others: []api.Partnership{{Node: "lvs2", Problem: "it is silent"}}},
		"nothing to undo on this node; rolled back on lvs2\n":                                               {Others: []api.Partnership{{Node: "lvs2"}}},
	} {
		if got := describeReload(api.ReconfigureRequest{Previous: true}, result); got != want {
			t.Errorf("%+v: %q, want %q", result, got, want)
		}
	}
}
