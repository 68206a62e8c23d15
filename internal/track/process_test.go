package track

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// fakeProcess writes the files of a process, as in /proc.
func fakeProcess(tb testing.TB, root string, pid int, name string) {
	folder := filepath.Join(root, strconv.Itoa(pid))
	testenv.Must(tb, os.MkdirAll(folder, 0o755))
	files := map[string]string{
		"comm":    name + "\n",
		"cmdline": name + "\x00",
		"stat":    "1 (" + name + ") S",
	}
	for file, text := range files {
		path := filepath.Join(folder, file)
		testenv.Must(tb, os.WriteFile(path, []byte(text), 0o644))
	}
}

func TestProcessIsSearchedOnlyAfterAChange(t *testing.T) {
	root := t.TempDir()
	check, err := Process{Name: "haproxy", Root: root}.checker(nil)
	testenv.Must(t, err)
	expectDetail := func(ctx context.Context, detail string) {
		t.Helper()
		if got := check(ctx, time.Time{}, healthcheck.Target{}); got.Detail != detail {
			t.Errorf("result %+v, want the detail %q", got, detail)
		}
	}
	fakeProcess(t, root, 20, "haproxy")
	expectDetail(t.Context(), "pid 20")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	expectDetail(ended, "pid 20")   // a search would run out of time
	fakeProcess(t, root, 20, "cat") // the ID is used again
	expectDetail(t.Context(), "0 of 1")
	fakeProcess(t, root, 30, "haproxy")
	expectDetail(t.Context(), "pid 30")
}

// BenchmarkProcess checks a process that runs, and one that does not, among many others.
func BenchmarkProcess(b *testing.B) {
	for _, others := range []int{300, 3000} {
		root := b.TempDir()
		for pid := range others {
			fakeProcess(b, root, pid+1, "other")
		}
		fakeProcess(b, root, others+1, "running")
		for _, name := range []string{"running", "missing"} {
			b.Run(name+" among "+strconv.Itoa(others), func(b *testing.B) {
				check, err := Process{Name: name, Root: root}.checker(nil)
				testenv.Must(b, err)
				for b.Loop() {
					check(b.Context(), time.Time{}, healthcheck.Target{})
				}
			})
		}
	}
}
