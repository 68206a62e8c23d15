package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func write(t *testing.T, path, text string) {
	testenv.Must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	testenv.Must(t, os.WriteFile(path, []byte(text), 0o644))
}

func read(path string) string {
	text, _ := os.ReadFile(path) // a missing file has no text
	return string(text)
}

func TestWriteCreatesBothFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new", "haldir.toml")
	kept, err := Write(path, "new")
	testenv.Must(t, err)
	keys, err := secret.ReadKeys(filepath.Dir(path)) // also checks the mode
	if kept || err != nil || len(keys) != 1 || read(path) != "new" {
		t.Errorf("kept %v, %d keys, %v, config %q", kept, len(keys), err, read(path))
	}
}

func TestWriteReplacesTheExampleAndKeepsTheKey(t *testing.T) {
	path := filepath.Join(t.TempDir(), "haldir.toml")
	write(t, path, testenv.Page(t, "etc/haldir.toml"))
	write(t, KeyPath(path), "old")
	kept, err := Write(path, "new")
	if err != nil {
		t.Fatalf("%v\nIf you've changed etc/haldir.toml, add its SHA-256 sum to examples.", err)
	}
	if !kept || read(KeyPath(path)) != "old" || read(path) != "new" {
		t.Errorf("kept %v, key %q, config %q", kept, read(KeyPath(path)), read(path))
	}
}

func TestWriteRefusesTheOperatorsFiles(t *testing.T) {
	example := testenv.Page(t, "etc/haldir.toml")
	tests := map[string]func(path string){
		"edited example": func(path string) { write(t, path, example+"# mine\n") },
		"empty":          func(path string) { write(t, path, "") },
		"dangling link":  func(path string) { testenv.Must(t, os.Symlink("elsewhere", path)) },
		"drop-in": func(path string) {
			write(t, path, example)
			write(t, filepath.Join(filepath.Dir(path), "conf.d", "web.toml"), "")
		},
	}
	for name, prepare := range tests {
		path := filepath.Join(t.TempDir(), "haldir.toml")
		prepare(path)
		before := read(path)
		_, err := Write(path, "new")
		if err == nil || !strings.Contains(err.Error(), "--print") || read(path) != before || read(KeyPath(path)) != "" {
			t.Errorf("%s: error %v, config %q, key %q", name, err, read(path), read(KeyPath(path)))
		}
	}
}

func TestFailedWriteLeavesNoKey(t *testing.T) {
	path := filepath.Join(t.TempDir(), "haldir.toml")
	write(t, path, testenv.Page(t, "etc/haldir.toml"))
	write(t, filepath.Join(path+".haldir-new", "blocker"), "") // a directory where the new file is staged
	if _, err := Write(path, "new"); err == nil || read(KeyPath(path)) != "" || !IsExample(path) {
		t.Errorf("error %v, key %q, config %q", err, read(KeyPath(path)), read(path))
	}
}

func TestOtherUsersCannotReadTheConfig(t *testing.T) {
	fresh := filepath.Join(t.TempDir(), "haldir.toml")
	example := filepath.Join(t.TempDir(), "haldir.toml")
	write(t, example, testenv.Page(t, "etc/haldir.toml"))
	for _, path := range []string{fresh, example} {
		_, err := Write(path, "new")
		testenv.Must(t, err)
		info, err := os.Stat(path)
		testenv.Must(t, err)
		if info.Mode().Perm() != 0o600 {
			t.Errorf("%s has mode %v", path, info.Mode())
		}
	}
}
