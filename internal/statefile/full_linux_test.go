package statefile

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// A file in a full or read-only folder stays complete and readable.
func TestFullFolderKeepsFile(t *testing.T) {
	testenv.Root(t)
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=16k"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	})
	path := filepath.Join(dir, "state.json")
	if err := Save(path, "before"); err != nil {
		t.Fatal(err)
	}
	err := os.WriteFile(filepath.Join(dir, "full"), make([]byte, 16<<10), 0o600)
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("filling the folder: %v, want %v", err, syscall.ENOSPC)
	}
	wantSaveFails := func(want error) {
		t.Helper()
		if err := Save(path, "after"); !errors.Is(err, want) {
			t.Errorf("Save = %v, want %v", err, want)
		}
		var text string
		if err := Load(path, &text); err != nil || text != "before" {
			t.Errorf("the file has %q, %v, want the previous text", text, err)
		}
	}
	wantSaveFails(syscall.ENOSPC)
	if err := Overwrite(path, []byte(`"a longer text"`)); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("Overwrite with a longer text = %v, want %v", err, syscall.ENOSPC)
	}
	wantSaveFails(syscall.ENOSPC)
	var text string
	changeErr := Overwrite(path, []byte(`"change"`))
	loadErr := Load(path, &text)
	restoreErr := Overwrite(path, []byte(`"before"`))
	if err := errors.Join(changeErr, loadErr, restoreErr); err != nil || text != "change" {
		t.Errorf("Overwrite with a text that fits: %v, and the file has %q", err, text)
	}
	if err := unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_RDONLY, ""); err != nil {
		t.Fatal(err)
	}
	wantSaveFails(syscall.EROFS)
}
