package load

import (
	"maps"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The files of another host replace those of this one. Each replaced file is kept as
// NAME.old. The drafts of an operator stay.
func TestInstalledFilesReplaceAllOthers(t *testing.T) {
	dir := t.TempDir()
	real := filepath.Join(dir, "managed.toml")
	previous := map[string]string{
		"managed.toml":            "old",
		"conf.d/10-gone.toml":     "gone",
		"conf.d/20-same.toml":     "same\r",
		"managed.toml.new":        "draft",
		"conf.d/30-more.toml.new": "draft",
	}
	for name, text := range previous {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o640); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(real, filepath.Join(dir, mainFile)); err != nil {
		t.Fatal(err)
	}
	const user, group = 65534, 12
	if os.Geteuid() == 0 {
		if err := os.Chown(real, user, group); err != nil {
			t.Fatal(err)
		}
	}
	files, err := Placed(dir, []config.Text{
		{Name: "/srv/haldir.toml", Text: "new"},
		{Name: "/srv/conf.d/20-same.toml", Text: configText("same\r")},
		{Name: "/srv/conf.d/30-more.toml", Text: "more"},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := Install(dir, files, Backups{}); err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, pattern := range []string{"*", "conf.d/*"} {
		paths, _ := filepath.Glob(filepath.Join(dir, pattern))
		for _, path := range paths {
			if text, err := os.ReadFile(path); err == nil {
				name, _ := filepath.Rel(dir, path)
				got[name] = string(text)
			}
		}
	}
	want := map[string]string{
		"haldir.toml":             "new",
		"managed.toml":            "new",
		"managed.toml.old":        "old",
		"conf.d/10-gone.toml.old": "gone",
		"conf.d/20-same.toml":     "same\r",
		"conf.d/30-more.toml":     "more",
		"managed.toml.new":        "draft",
		"conf.d/30-more.toml.new": "draft",
	}
	if !maps.Equal(got, want) {
		t.Errorf("the folder has %q, want %q", got, want)
	}
	info, err := os.Lstat(real)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o640 {
		t.Errorf("mode %v, want the previous one", info.Mode())
	}
	owner := info.Sys().(*syscall.Stat_t)
	ownerKept := owner.Uid == user && owner.Gid == group
	if os.Geteuid() == 0 && !ownerKept {
		t.Errorf("user %d and group %d, want the previous ones", owner.Uid, owner.Gid)
	}
	if _, err := Placed(real, files); err == nil {
		t.Error("a host that reads only one file accepts several")
	}
}

func TestInstallOverwritesOnlyItsOwnBackups(t *testing.T) {
	path := filepath.Join(t.TempDir(), mainFile)
	made := Backups{}
	install := func(text string) {
		files := []config.Text{{Name: path, Text: text}}
		testenv.Must(t, Install(path, files, made))
	}
	install("1")
	testenv.Must(t, os.WriteFile(path+".old", []byte("by alice"), 0o600))
	install("2")
	install("3")
	testenv.Must(t, os.WriteFile(path+".old", []byte("by bob"), 0o600))
	install("4")
	install("5")
	tests := map[string]string{
		"":       "5",
		".old":   "4",
		".old.1": "by alice",
		".old.2": "by bob",
		".old.3": "",
	}
	for suffix, want := range tests {
		if got, _ := os.ReadFile(path + suffix); string(got) != want {
			t.Errorf("%s has %q, want %q", mainFile+suffix, got, want)
		}
	}
}
