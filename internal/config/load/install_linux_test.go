package load

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The first new file fits on the disk, and the second one does not.
func TestFullDiskKeepsAllPreviousFiles(t *testing.T) {
	testenv.Root(t)
	dir := t.TempDir()
	testenv.Must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, "size=32k"))
	t.Cleanup(func() { testenv.Must(t, unix.Unmount(dir, 0)) })
	path := filepath.Join(dir, mainFile)
	testenv.Must(t, os.WriteFile(path, []byte("old"), 0o640))
	drop := filepath.Join(dir, dropInFolder, "more.toml")
	tooLarge := strings.Repeat("#", 32<<10)
	files := []config.Text{{Name: path, Text: "new"}, {Name: drop, Text: tooLarge}}
	err := Install(path, files, Backups{})
	if !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("installing the files: %v, want %v", err, syscall.ENOSPC)
	}
	if text, err := os.ReadFile(path); string(text) != "old" {
		t.Errorf("%s has %q, %v, want the previous text", path, text, err)
	}
	if _, err := os.Stat(drop); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%s: %v, want no such file", drop, err)
	}
}
