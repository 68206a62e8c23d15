package statefile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

type note struct {
	Text string `json:"text"`
}

func TestSaveAndLoad(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state", "note.json")
	for _, text := range []string{"first", "second"} {
		if err := Save(path, note{text}); err != nil {
			t.Fatal(err)
		}
		var got note
		if err := Load(path, &got); err != nil || got.Text != text {
			t.Errorf("loaded %q, %v, want %q", got.Text, err, text)
		}
	}
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v, want 0600", info.Mode(), err)
	}
	if entries, _ := os.ReadDir(filepath.Dir(path)); len(entries) != 1 {
		t.Errorf("files left behind: %v", entries)
	}
}

func TestAMissingFileIsNoError(t *testing.T) {
	path := filepath.Join(t.TempDir(), "absent.json")
	got := note{"as it was"}
	if err := Load(path, &got); err != nil || got.Text != "as it was" {
		t.Errorf("loaded %q, %v", got.Text, err)
	}
	if err := Remove(path); err != nil {
		t.Errorf("Remove = %v", err)
	}
}

func TestInvalidJSONIsDamaged(t *testing.T) {
	path := filepath.Join(t.TempDir(), "note.json")
	if err := os.WriteFile(path, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := Load(path, &note{})
	_, damaged := errors.AsType[*Damaged](err)
	if !damaged || !strings.Contains(err.Error(), path) {
		t.Errorf("Load = %v", err)
	}
}

func TestSaveLeavesTheOldFileIfItCannotWrite(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "note.json")
	if err := Save(path, note{"old"}); err != nil {
		t.Fatal(err)
	}
	// A folder in the place of the temporary file.
	inside := filepath.Join(tempPath(path), "with something")
	if err := os.MkdirAll(inside, 0o700); err != nil {
		t.Fatal(err)
	}
	err := Save(path, note{"new"})
	if err == nil || !strings.HasPrefix(err.Error(), "writing "+path) {
		t.Errorf("Save = %v", err)
	}
	var got note
	if err := Load(path, &got); err != nil || got.Text != "old" {
		t.Errorf("loaded %q, %v, want the old one", got.Text, err)
	}
}

func TestRemoveIncludesUnfinishedFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "note.json")
	for _, p := range []string{path, tempPath(path)} {
		if err := os.WriteFile(p, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := Remove(path); err != nil {
		t.Fatal(err)
	}
	for _, p := range []string{path, tempPath(path)} {
		if _, err := os.Stat(p); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is still there: %v", p, err)
		}
	}
}

// A folder in the place of the file is renamed, and a pipe in that of the temporary file is replaced.
func TestObstaclesAreSetAside(t *testing.T) {
	path := filepath.Join(t.TempDir(), "note.json")
	for _, kept := range []string{path + ".damaged", path + ".damaged.2"} {
		inside := filepath.Join(path, "with something")
		if err := os.MkdirAll(inside, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := syscall.Mkfifo(tempPath(path), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := Save(path, note{"new"}); err != nil {
			t.Error(err)
		}
		var got note
		err := Load(path, &got)
		if err != nil || got.Text != "new" {
			t.Errorf("got %q, %v, want the saved text", got.Text, err)
		}
		if _, err := os.Stat(filepath.Join(kept, "with something")); err != nil {
			t.Error(err)
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
}

// No object in the place of a file can block a reader or fill the memory.
func TestUnreadableFilesAreSetAside(t *testing.T) {
	tests := map[string]func(path string) error{
		"empty":      func(path string) error { return os.WriteFile(path, nil, 0o600) },
		"cut off":    func(path string) error { return os.WriteFile(path, []byte(`{"text":"ne`), 0o600) },
		"wrong type": func(path string) error { return os.WriteFile(path, []byte(`{"text":7}`), 0o600) },
		"a folder":   func(path string) error { return os.Mkdir(path, 0o700) },
		"a pipe":     func(path string) error { return syscall.Mkfifo(path, 0o600) },
		"too large": func(path string) error {
			if err := os.WriteFile(path, nil, 0o600); err != nil {
				return err
			}
			return os.Truncate(path, maxSize+1)
		},
	}
	for name, create := range tests {
		path := filepath.Join(t.TempDir(), "note.json")
		if err := create(path); err != nil {
			t.Fatal(err)
		}
		got := note{"as it was"}
		err := Load(path, &got)
		damaged, ok := errors.AsType[*Damaged](err)
		if !ok || got.Text != "as it was" {
			t.Errorf("%s: loaded %q, %v", name, got.Text, err)
			continue
		}
		said := damaged.SetAside().Error()
		if !strings.Contains(said, "kept as "+path+".damaged") {
			t.Errorf("%s: got %q", name, said)
		}
		if err := Save(path, note{"new"}); err != nil {
			t.Errorf("%s: saving afterwards: %v", name, err)
		}
		if err := Load(path, &got); err != nil || got.Text != "new" {
			t.Errorf("%s: afterwards there is %q, %v", name, got.Text, err)
		}
	}
}
