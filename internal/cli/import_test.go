package cli_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestImport translates the files of a pair and runs haldir check on the result.
func TestImport(t *testing.T) {
	const cases = "../../internal/config/keepalived/testdata/cases/haproxy-killall/"
	var out, report strings.Builder
	args := []string{
		"import", "keepalived",
		"lb1=" + cases + "keepalived.conf",
		"lb2=" + cases + "keepalived.peer.conf",
	}
	if status := run(args, &out, &report); status != exitDone {
		t.Fatalf("status %d: %s", status, &report)
	}
	printed := strings.Contains(out.String(), "priority = { lb1 = 101, lb2 = 100 }")
	reported := strings.Contains(report.String(), "To decide or do:\n"+cases+"keepalived.conf: script_user: ")
	if !printed || !reported {
		t.Errorf("printed\n%s\nreported\n%s", &out, &report)
	}
	file := filepath.Join(t.TempDir(), "haldir.toml")
	if err := os.WriteFile(file, []byte(out.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	out.Reset()
	status := run([]string{"check", "-c", file, "--node", "lb1"}, &out, &report)
	if status != exitDone || !strings.Contains(out.String(), "lb2 takes over") {
		t.Errorf("haldir check: status %d\n%s", status, &out)
	}

	tests := []struct {
		says   string
		status int
		args   []string
	}{
		{"which node does this file belong to?", exitUsage, []string{file, file}},
		{"not a keepalived configuration", exitUsage, []string{file}},
		{"no such file", exitUsage, []string{"/nonexistent"}},
	}
	for _, test := range tests {
		report.Reset()
		args := append([]string{"import", "keepalived"}, test.args...)
		status := run(args, &out, &report)
		if status != test.status || !strings.Contains(report.String(), test.says) {
			t.Errorf("%v: status %d, %s", test.args, status, &report)
		}
	}
}

func TestImportHidesItsResultFromOtherUsers(t *testing.T) {
	const conf = "../../internal/config/keepalived/testdata/cases/haproxy-killall/keepalived.conf"
	for before, want := range map[os.FileMode]os.FileMode{0o644: 0o600, 0o666: 0o600, 0o640: 0o640} {
		out, err := os.Create(filepath.Join(t.TempDir(), "haldir.toml"))
		testenv.Must(t, err)
		testenv.Must(t, out.Chmod(before))
		var report strings.Builder
		status := run([]string{"import", "keepalived", conf}, out, &report)
		info, err := out.Stat()
		testenv.Must(t, errors.Join(err, out.Close()))
		if status != exitDone || info.Size() == 0 || info.Mode() != want {
			t.Errorf("%v became %v, want %v; status %d\n%s", before, info.Mode(), want, status, &report)
		}
	}
}
