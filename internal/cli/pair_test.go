package cli_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config/source"
	"github.com/haldir-lb/haldir/internal/secret"
)

// A shell creates the file with the usual mode.
func TestNewPairKeyCanBeUsedAtOnce(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "pair.key")
	file, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := file.Chmod(0o644); err != nil {
		t.Fatal(err)
	}
	var errs bytes.Buffer
	status := run([]string{"pair", "key"}, file, &errs)
	if status != exitDone || errs.Len() > 0 {
		t.Fatalf("status %d, %s", status, errs.String())
	}
	cfg := source.File{Path: filepath.Join(dir, "haldir.toml")}
	if keys, err := secret.ReadKeys(cfg.Folder()); len(keys) != 1 || err != nil {
		t.Errorf("the director reads %d keys, %v", len(keys), err)
	}
}

// confirmBackend is a daemon whose other node has a full disk.
type confirmBackend struct{ fixedBackend }

func (confirmBackend) Confirm(context.Context, api.ConfirmRequest) (api.ConfirmResult, error) {
	return api.ConfirmResult{
		Others:   []api.Partnership{{Node: "lvs2"}},
		Unstored: []api.Unstored{{Node: "lvs2", Problem: "a restart returns"}},
	}, nil
}

func TestConfirmReportsANodeThatCannotStoreTheChange(t *testing.T) {
	dir := serveBackend(t, confirmBackend{})
	status, out, errs := haldir("confirm", "--run-dir", dir)
	const wantOut = "confirmed: keeping the running config; also on lvs2\n"
	const wantErrs = "haldir: lvs2 is running the new config, but a restart returns\n"
	if status != exitProblem || out != wantOut || errs != wantErrs {
		t.Errorf("status %d, %q, %q", status, out, errs)
	}
}
