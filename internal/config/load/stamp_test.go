package load

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestTheStampFollowsTheFiles(t *testing.T) {
	dir := t.TempDir()
	main := filepath.Join(dir, mainFile)
	drop := filepath.Join(dir, dropInFolder, "a.toml")
	write := func(name, text string, at time.Time) {
		t.Helper()
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(name, at, at); err != nil {
			t.Fatal(err)
		}
	}
	early := time.Unix(1000, 0)
	later := early.Add(time.Nanosecond)
	seen := map[string]string{}
	steps := []struct {
		name string
		do   func()
	}{
		{"one file", func() { write(main, "a", early) }},
		{"written in the same size", func() { write(main, "b", later) }},
		{"longer, of the same time", func() { write(main, "bb", later) }},
		{"a file added", func() { write(drop, "", early) }},
	}
	for _, step := range steps {
		step.do()
		stamp, err := Stamp(dir)
		if err != nil {
			t.Fatal(err)
		}
		if earlier, ok := seen[stamp]; ok {
			t.Errorf("%s: the stamp is that of %s", step.name, earlier)
		}
		seen[stamp] = step.name
		if again, err := Stamp(dir); err != nil || again != stamp {
			t.Errorf("%s: once more: %q, %v; want %q", step.name, again, err, stamp)
		}
	}
	write(filepath.Join(dir, dropInFolder, ".hidden.toml"), "", early)
	stamp, err := Stamp(dir)
	_, seenBefore := seen[stamp]
	if err != nil || !seenBefore {
		t.Errorf("an editor's file changes the stamp: %v", err)
	}
	if _, err := Stamp(filepath.Join(dir, "absent")); err == nil {
		t.Error("the stamp of nothing is no error")
	}
}
